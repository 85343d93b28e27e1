package test

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"muster/cmd/muster/internal/inventories"
	"muster/kvserver/test/support/manual"
	"muster/provision/inventory"
)

// mustHaveDefaults checks the flags and the timer of an inventory with musterd, apart from the flags that it names.
func mustHaveDefaults(t *testing.T, text string, named ...string) {
	t.Helper()
	c, _, err := inventory.Load(filepath.Join(t.TempDir(), "muster.yaml"), strings.NewReader(text), inventory.WithoutSSH())
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range c.Hosts {
		for _, flag := range named {
			delete(h.Server.Flags, flag)
		}
		if want := map[string]string{"compress-raft-log": "true", "limit-growth": "true"}; !maps.Equal(h.Server.Flags, want) {
			t.Errorf("%s has the flags %v with\n%s", h.Name, h.Server.Flags, text)
		}
	}
	if b := c.Backup; b.Schedule != "daily" || b.Keep != 14 || b.Directory != inventory.DefaultBackupDirectory {
		t.Errorf("the snapshots are %+v with\n%s", b, text)
	}
}

// TestOnSimulatedHosts does the same with the inventory of adopt.
func TestInventoriesHaveTheSameDefaults(t *testing.T) {
	written, err := inventories.Starter{Name: "prod", Hosts: []string{"192.0.2.10"}}.Render()
	if err != nil {
		t.Fatal(err)
	}
	mustHaveDefaults(t, string(written), "quota-backend-bytes")
	for _, page := range []string{"../../../README.md", "../../../docs/inventory.md"} {
		mustHaveDefaults(t, manual.Read(t, page).File("yaml", "cluster:"))
	}
}
