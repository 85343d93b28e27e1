package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestScoreboardInItsPage(t *testing.T) {
	results := table{new([]*row), []string{"etcd", "released"}}
	for _, round := range [][3]float64{{4, 1, 2}, {9, 2, 3}, {3, 3, 4}} {
		for i, kind := range results.kinds() {
			results.add("time", "s", lowerIsBetter, kind, round[i])
			results.add("rate", "/s", higherIsBetter, kind, round[i])
		}
	}
	const tableBegins, tableEnds = "<!-- make bench writes this table -->\n", "<!-- end of the table -->\n"
	page, more := filepath.Join(t.TempDir(), "page.md"), filepath.Join(t.TempDir(), "more")
	for _, err := range []error{
		os.WriteFile(page, []byte("before\n"+tableBegins+"old\n"+tableEnds+"after\n"), 0o600),
		os.WriteFile(more, []byte("status, CPU\tms\treleased\t8\nstatus, CPU\tms\tmusterd\t4\n"), 0o600),
		results.addFile(more), writeInto(page, "table", results.print),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	text, _ := os.ReadFile(page)
	want := "before " + tableBegins + `| what | unit | etcd | released | musterd | ratio to etcd | ratio to released |
| --- | --- | ---: | ---: | ---: | --- | --- |
| time | s | 4.0 | 2.0 | 3.0 | 1.33 (0.75 to 3.00) | 0.67 (0.50 to 0.75) **behind** |
| rate | /s | 4.0 | 2.0 | 3.0 | 0.75 (0.33 to 1.33) | 1.50 (1.33 to 2.00) |
| status, CPU | ms | - | 8.0 | 4.0 | - | 2.00 | ` + tableEnds + "after"
	if strings.Join(strings.Fields(string(text)), " ") != strings.Join(strings.Fields(want), " ") {
		t.Errorf("got\n%s\nwant\n%s", text, want)
	}
	var shown strings.Builder
	if err := results.besideEtcd().print(&shown); err != nil {
		t.Fatal(err)
	}
	want = `| what | unit | etcd | musterd | ratio to etcd | | --- | --- | ---: | ---: | --- |
| time | s | 4.0 | 3.0 | 1.33 (0.75 to 3.00) | | rate | /s | 4.0 | 3.0 | 0.75 (0.33 to 1.33) |`
	if !slices.Equal(strings.Fields(shown.String()), strings.Fields(want)) {
		t.Errorf("the manual gets\n%s", &shown)
	}
}
