//go:build unix

package fileowner

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyNewFilesChangeTheirOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("it needs root")
	}
	const person = 65534
	top := t.TempDir()
	in := func(name string) string { return filepath.Join(top, name) }
	write := func(name string) error { return os.WriteFile(in(name), nil, 0o600) }
	if err := errors.Join(os.Mkdir(in("pki"), 0o700), os.Chown(in("pki"), person, person), write("pki/ca.key"), write("outside")); err != nil {
		t.Fatal(err)
	}
	restore := Keep(in("pki"), in("pki"), in("backups"))
	err := errors.Join(write("pki/new.key"), os.Mkdir(in("backups"), 0o700), write("backups/ledger.json"),
		os.Symlink(in("outside"), in("pki/link")), os.Link(in("outside"), in("pki/second")), restore())
	if err != nil {
		t.Fatal(err)
	}
	owners := map[string]uint32{"pki/new.key": person, "backups": person, "backups/ledger.json": person, "pki/ca.key": 0, "outside": 0}
	for name, want := range owners {
		if info, err := os.Stat(in(name)); err != nil || stat(info).Uid != want {
			t.Errorf("%s does not belong to user %d: %v", name, want, err)
		}
	}
}
