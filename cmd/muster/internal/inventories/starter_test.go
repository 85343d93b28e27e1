package inventories

import (
	"bytes"
	"crypto/ed25519"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/crypto/ssh"

	"muster/kvserver/test/support/randomtest"
	"muster/provision/inventory"
	"muster/templates"
)

// TestStarterKeepsPaths writes random file names into starter inventories and reads them
// back.
func TestStarterKeepsPaths(t *testing.T) {
	r := randomtest.New(t)
	key, err := ssh.MarshalPrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), "")
	if err != nil {
		t.Fatal(err)
	}
	pieces := []string{"${HOME}", "$${A}", "${", "}", "$(id)", "%h", "`id`", `\`, `"`, "'", " ", ": ", " #", "\n", "\t", "é", "\u0085", "🔑", "-", "~", "key", "\x1b[2J", "{{.}}", "&a", "*a", "!!int"}
	dir := t.TempDir()
	for range 100 {
		name := "k"
		for range r.IntN(6) {
			name += pieces[r.IntN(len(pieces))]
		}
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, pem.EncodeToMemory(key), 0o600); err != nil {
			t.Fatal(err)
		}
		text, err := templates.Inventory{Cluster: "prod", IdentityFile: path, Controllers: []templates.Controller{{Address: "10.240.0.10"}}}.Render()
		if err != nil {
			t.Fatal(err)
		}
		cluster, _, err := inventory.Load(DefaultFile, bytes.NewReader(text))
		if err != nil || cluster.SSH.IdentityFile != path {
			t.Errorf("%q is read as %+v, error %v, from\n%s", path, cluster, err, text)
		}
	}
}
