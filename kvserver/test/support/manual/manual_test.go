package manual

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestCompare(t *testing.T) {
	for _, c := range []struct {
		page, printed string
		same          bool
	}{
		{"revision 14, 1 key, 56 KiB, hash 614b71f9", "revision 9, 1 key, 1.5 MiB, hash 7", true},
		{"node-0  0.8.0  follower  ok  2028-01-02 (365d)", "node-0 0.9.0 leader ok 2029-03-04 (364d)", true},
		{"prod (5cda788c005337db) in 980ms", "prod (edfe96c88eba44c) in 1m2.5s", true},
		{"node-2, node-1 could not be asked", "node-1, node-2 could not be asked", true},
		{"is verified: ...", "is verified: 3 changes in 2s", true},
		{"rebuilt with 1 key", "rebuilt with 0 keys", false},
		{"serves with 3 of 3 members", "serves with 2 of 3 members", false},
		{"is verified: 0 changes in 1s", "is verified: 29 changes in 1s", false},
		{"node-0 leader ok", "node-0 leader degraded", false},
		{"backup: verified 2027-01-02 00:37:27", "backup: not verified yet", false},
		{"run muster replace node-2", "run muster replace node-1", false},
		{"https://10.240.0.10:2379", "https://10.240.0.11:2379", false},
	} {
		if e := (Step{Output: c.page}).Compare(c.printed); (len(e.Missing) == 0) != c.same {
			t.Errorf("%q and %q: %+v", c.page, c.printed, e)
		}
	}
	e := Step{Output: "done in 9s\n...\nok\nok\n"}.Compare("done in 3s\nwarning\nok\n")
	if e.Shown != "done in 3s\n...\nok\nok\n" || !slices.Equal(e.Missing, []string{"ok\n"}) || !slices.Equal(e.Hidden, []string{"warning\n"}) {
		t.Errorf("%+v", e)
	}
}

func TestPage(t *testing.T) {
	const text = "## A\n```sh\n# B\n```\n### B\n<!-- note -->\n```sh\nold\n```\n" +
		"```console\n$ a\nbob$ b\nerror: no\n$ c  # exits with 2\n```\n"
	path := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	p := Read(t, path)
	if got := p.Below("A", "sh") + p.Below("B", "sh") + p.File(Comment, "n"); got != "# B\nold\nnote" {
		t.Errorf("the blocks are %q", got)
	}
	steps := p.Blocks[3].Steps()
	if len(steps) != 3 || steps[1] != (Step{"bob", "b", "error: no\n"}) {
		t.Fatalf("the steps are %q", steps)
	}
	for code, s := range steps {
		if !s.mayExitWith(code) || s.mayExitWith((code+2)%3) {
			t.Errorf("%q should exit with %d", s, code)
		}
	}
	p.Blocks[2].Text = "longer\n"
	p.Save()
	if got := Read(t, path).text; got != strings.Replace(text, "old", "longer", 1) {
		t.Errorf("the page is now %q", got)
	}
}
