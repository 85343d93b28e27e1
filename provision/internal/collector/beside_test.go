package collector

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/provision/internal/workstation"
	"muster/provision/inventory"
)

func TestUnreadableFileMayBeAnotherInventory(t *testing.T) {
	for target, want := range map[string]bool{"missing": false, ".": false, "other.yaml": true} {
		dir := t.TempDir()
		clusters, _, err := inventory.LoadAll(filepath.Join(dir, "muster.yaml"), strings.NewReader("cluster: prod\ncontrollers: [192.0.2.1]\n"))
		if err != nil {
			t.Fatal(err)
		}
		// A link to itself is unreadable for root too.
		if err := os.Symlink(target, filepath.Join(dir, "other.yaml")); err != nil {
			t.Fatal(err)
		}
		if got := describedBeside(clusters[0], workstation.Ledger{}); got != want {
			t.Errorf("with a link to %s: got %v, want %v", target, got, want)
		}
	}
}
