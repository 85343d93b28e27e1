package pki

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// exporter is a directory whose clock the test moves.
type exporter struct {
	*Store
	t     *testing.T
	spec  Spec
	ahead time.Duration
}

func newExporter(t *testing.T) *exporter {
	t.Helper()
	e := &exporter{Store: Open(filepath.Join(t.TempDir(), "pki"), Keys{}), t: t, spec: threeHosts()}
	e.now = func() time.Time { return time.Now().Add(e.ahead) }
	e.renewAfter(0)
	return e
}

func (e *exporter) renewAfter(days int) {
	e.ahead += time.Duration(days) * 24 * time.Hour
	_, _, err := e.Ensure(e.t.Context(), e.spec)
	must(e.t, err)
}

// export writes the files of the client app, unless dir is empty as for an archive.
func (e *exporter) export(dir string) {
	pair, _, err := e.Client(e.t.Context(), e.spec, "app")
	must(e.t, err)
	files := ExportOf(e.Trusted(), "app", pair)
	if dir != "" {
		_, err = e.Export(dir, files)
		must(e.t, err)
	}
	must(e.t, e.NoteCopy(e.t.Context(), files, Destination{Dir: dir, Args: []string{filepath.Base(dir)}}))
}

func (e *exporter) expect(when, want string) {
	e.t.Helper()
	copies, err := e.Copies(e.now())
	must(e.t, err)
	var got []string
	for _, c := range copies {
		if c.Due {
			got = append(got, fmt.Sprint("due", c.Args))
		}
		if c.OldCA {
			got = append(got, fmt.Sprint("old", c.Args))
		}
	}
	if strings.Join(got, " ") != want {
		e.t.Errorf("%s: got %q, want %q", when, got, want)
	}
}

func TestCopyIsDueAlthoughItsOriginalWasRenewed(t *testing.T) {
	e, first, second := newExporter(t), filepath.Join(t.TempDir(), "first"), filepath.Join(t.TempDir(), "second")
	e.export(first)
	e.export(second)
	e.renewAfter(200)
	e.expect("after 200 days", "")
	e.renewAfter(50)
	e.export(first)
	e.expect("with one of two written again", "due[second]")
	must(t, os.RemoveAll(second))
	e.expect("without the other one", "")
	must(t, os.RemoveAll(first))
	e.renewAfter(250)
	e.expect("after the directory was moved to its client", "due[]")
	e.export("")
	e.expect("after an archive", "")
}

func TestCopyOfAnEarlierRelease(t *testing.T) {
	e := newExporter(t)
	_, _, err := e.Client(t.Context(), e.spec, "app")
	must(t, err)
	e.expect("at first", "")
	e.ahead = 250 * 24 * time.Hour
	e.expect("before the renewal", "due[]")
	e.renewAfter(0)
	e.expect("after the renewal", "due[]")
	copies, err := e.Copies(e.now())
	must(t, err)
	must(t, os.Remove(copies[0].Trace))
	e.expect("without its trace", "")
}

func TestUnchangedExportKeepsItsRecord(t *testing.T) {
	e, dir := newExporter(t), t.TempDir()
	e.export(dir)
	record := e.look().path(recordPath(client("app"), dir))
	before := string(readFile(t, record))
	e.renewAfter(1)
	e.export(dir)
	if after := string(readFile(t, record)); after != before {
		t.Errorf("the record has changed from\n%s\nto\n%s", before, after)
	}
}
