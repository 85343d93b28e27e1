package clusters

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/archive"
	"muster/provision/snapshot"
)

// Operations save their snapshots beside pki.dir, which need not be beside the inventory.
func TestAutomaticSnapshots(t *testing.T) {
	t.Parallel()
	elsewhere := t.TempDir()
	l := newLab(t, 1)
	l.load("pki: {dir: " + elsewhere + "/pki}\n")
	if found, err := l.automaticOnWorkstation(); err != nil || len(found) > 0 {
		t.Errorf("without a directory: %v, %v", found, err)
	}
	root, recovered := filepath.Join(elsewhere, "test-backups"), "recover/"+strings.Repeat("ab", 32)+".db"
	for name, content := range map[string]string{
		"before-apply/old.db": "data",
		"before-apply/old.db.json": `{"format":1,"file":"old.db","time":"2020-01-01T00:00:00Z","cluster":"test",` +
			`"sha256":"ab","size":4,"revision":7}`,
		recovered:             "data",
		"recover/incoming.db": "incomplete",
		"continuous/ab-1.db":  "a state of the continuous backup",
	} {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	found, err := l.automaticOnWorkstation()
	if err != nil || len(found) != 2 || found[0].Path != filepath.Join(root, recovered) ||
		found[1].Path != filepath.Join(root, "before-apply/old.db") || found[1].Revision != 7 {
		t.Errorf("found %+v, %v", found, err)
	}
}

// listSnapshots reads the workstation and the hosts. The error names the places that cannot be read.
func (l *lab) listSnapshots() (*provision.Backups, error) {
	all := provision.ListBackups(l.context(), l.cluster, l.opts, archive.Place{})
	var failed []error
	for _, unread := range all.Unread {
		failed = append(failed, unread.Err)
	}
	return all, errors.Join(failed...)
}

// automaticOnWorkstation leaves out the automatic snapshots on hosts, whose paths have the form HOST:PATH.
func (l *lab) automaticOnWorkstation() ([]snapshot.Manifest, error) {
	all, err := l.listSnapshots()
	return slices.DeleteFunc(all.Automatic, func(m snapshot.Manifest) bool { return strings.Contains(m.Path, ":/") }), err
}
