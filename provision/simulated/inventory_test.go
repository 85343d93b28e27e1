package simulated

import (
	"os"
	"path/filepath"
	"testing"

	"muster/kvserver/test/support/tier"
)

// Scripts wait until the inventory exists, and then append to it.
func TestInventoryAppearsComplete(t *testing.T) {
	dir := t.TempDir()
	for range tier.Sample(500) {
		c := &Cluster{Inventory: filepath.Join(dir, "inventory.yaml")}
		written := make(chan error, 1)
		go func() { written <- c.writeInventory(record{Name: "practice"}) }()
		first, err := os.Stat(c.Inventory)
		for err != nil && len(written) == 0 {
			first, err = os.Stat(c.Inventory)
		}
		if err := <-written; err != nil {
			t.Fatal(err)
		}
		if first != nil && first.Size() == 0 {
			t.Fatal("the inventory existed before it had content")
		}
		if err := os.Remove(c.Inventory); err != nil {
			t.Fatal(err)
		}
	}
}
