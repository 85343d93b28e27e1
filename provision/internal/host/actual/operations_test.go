package actual

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

func TestRecordsAreBoundedAndMerged(t *testing.T) {
	file := filepath.Join(t.TempDir(), "muster", "operations.jsonl")
	store := func(n int, result string, creates bool) {
		t.Helper()
		c := Operation{ID: fmt.Sprint("id", n), Time: time.Unix(int64(n), 0), User: `o'"$(x)\`, Result: result}.Store(file, creates)
		if out, err := exec.CommandContext(t.Context(), "sh", append([]string{"-c", c.Script, "sh"}, c.Args...)...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	store(0, Unfinished, false)
	if _, err := os.Stat(filepath.Dir(file)); err == nil {
		t.Fatal("a host without an installation has got a directory")
	}
	for n := range mostRecords + 3 {
		store(n, Unfinished, true)
	}
	store(mostRecords+2, Unfinished, true) // the next command of a script
	store(mostRecords+1, "ok", false)
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	f := mustParse(t, "@operations\n{damaged\n"+string(text))
	lost := Operation{ID: fmt.Sprint("id", mostRecords+1), Result: Unfinished} // of a host that has missed the end
	lost.Time = time.Unix(mostRecords+1, 0)
	last := LastOperations(append([]Operation{lost}, f.Operations...))
	if len(f.Operations) != mostRecords/2+3 || len(last) != operationsShown || last[0].Result != Unfinished || last[1].Result != "ok" ||
		last[0].User != `o'"$(x)\` {
		t.Errorf("%d records, the last ones are %+v", len(f.Operations), last)
	}
}
