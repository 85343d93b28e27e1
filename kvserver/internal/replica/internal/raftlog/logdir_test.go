package raftlog

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/kvserver/hint"
)

var discard = slog.New(slog.DiscardHandler)

func TestLogElsewhere(t *testing.T) {
	data, disk := t.TempDir(), filepath.Join(t.TempDir(), "disk")
	inside, err := OpenDir(data, disk, discard)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(inside, "entry"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(disk, "entry")); err != nil {
		t.Errorf("what is written to the log is not there: %v", err)
	}
	for _, again := range []string{disk, ""} {
		if got, err := OpenDir(data, again, discard); err != nil || got != inside {
			t.Errorf("with %q the log is in %s (%v)", again, got, err)
		}
	}
	own := t.TempDir()
	if _, err := OpenDir(own, "", discard); err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct{ data, elsewhere, want string }{
		"another place":       {data, filepath.Join(t.TempDir(), "other"), "the raft log is in " + disk + ", not in --wal-dir"},
		"in its own place":    {own, filepath.Join(t.TempDir(), "other"), "do not pass --wal-dir, or move the directory there"},
		"somebody's else log": {t.TempDir(), disk, "is not empty"},
	} {
		if _, err := OpenDir(test.data, test.elsewhere, discard); err == nil || !strings.Contains(hint.Line(err), test.want) {
			t.Errorf("%s: error %v, want %q", name, err, test.want)
		}
	}
	if err := os.RemoveAll(disk); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenDir(data, "", discard); err == nil || !strings.Contains(err.Error(), "the raft log is in "+disk) {
		t.Errorf("without its disk: %v", err)
	}
}

// The directory of the log is closed to other users, whoever has made it and
// whether or not the log is in it already.
func TestLogDirectoryIsPrivate(t *testing.T) {
	for name, prepare := range map[string]func(data, disk string) (elsewhere string){
		"a new member":                  func(_, disk string) string { return disk },
		"a log from before":             func(data, disk string) string { linkLog(t, disk, data); return disk },
		"a log from before, not named":  func(data, disk string) string { linkLog(t, disk, data); return "" },
		"a log in the data directory":   func(data, _ string) string { mkdir(t, filepath.Join(data, "log")); return "" },
		"a directory that is not there": func(string, string) string { return filepath.Join(t.TempDir(), "new") },
	} {
		t.Run(name, func(t *testing.T) {
			data, disk := t.TempDir(), filepath.Join(t.TempDir(), "disk")
			mkdir(t, disk)
			inside, err := OpenDir(data, prepare(data, disk), discard)
			if err != nil {
				t.Fatal(err)
			}
			if info, err := os.Stat(inside); err != nil || info.Mode().Perm() != 0o700 {
				t.Errorf("the mode is %v (%v), want 0700", info.Mode(), err)
			}
		})
	}
}

// mkdir makes a directory that every user may read, whatever the umask is.
func mkdir(t *testing.T, dir string) {
	t.Helper()
	if err := errors.Join(os.Mkdir(dir, 0o755), os.Chmod(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
}

func linkLog(t *testing.T, disk, data string) {
	t.Helper()
	if err := os.Symlink(disk, filepath.Join(data, "log")); err != nil {
		t.Fatal(err)
	}
}
