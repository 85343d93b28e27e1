package clusters

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/inventory"
)

// Operations save their snapshots beside pki.dir, which need not be beside the inventory.
func TestAutomaticSnapshots(t *testing.T) {
	t.Parallel()
	elsewhere := t.TempDir()
	cluster, _, err := inventory.Load(filepath.Join(t.TempDir(), "muster.yaml"), strings.NewReader("cluster: prod\ncontrollers: [192.0.2.10]\npki: {dir: "+elsewhere+"/pki}\n"), inventory.CanPrompt())
	if err != nil {
		t.Fatal(err)
	}
	if found, err := provision.AutomaticSnapshots(cluster); err != nil || len(found) > 0 {
		t.Errorf("without a directory: %v, %v", found, err)
	}
	root, recovered := filepath.Join(elsewhere, "prod-backups"), "recover/"+strings.Repeat("ab", 32)+".db"
	for name, content := range map[string]string{
		"before-apply/old.db":      "data",
		"before-apply/old.db.json": `{"format":1,"file":"old.db","time":"2020-01-01T00:00:00Z","cluster":"prod","sha256":"ab","size":4,"revision":7}`,
		recovered:                  "data",
		"recover/incoming.db":      "incomplete",
		"continuous/ab-1.db":       "a state of the continuous backup",
	} {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	found, err := provision.AutomaticSnapshots(cluster)
	if err != nil || len(found) != 2 || found[0].Path != filepath.Join(root, recovered) || found[1].Path != filepath.Join(root, "before-apply/old.db") || found[1].Revision != 7 {
		t.Errorf("found %+v, %v", found, err)
	}
}
