package workstation

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/provision/inventory"
)

func TestRenewalAdvice(t *testing.T) {
	for name, c := range map[string]struct{ inventory, has, lacks string }{
		"root":      {"ssh: {user: root}", "crontab -e: 17 3 * * * ", "sudo"},
		"sudo":      {"ssh: {user: admin}", "sudo without a password", "variables"},
		"variables": {`ssh: {user: "${LOGIN:-root}"}`, "the variables of the inventory", "sudo"},
		"a week":    {"pki: {leafLifetime: 7d}", ": 17 * * * * ", "MUSTER_CA"},
		"an hour":   {"pki: {leafLifetime: 1h}", ": * * * * * ", "MUSTER_CA"},
		"external":  {"pki: {external: true}", "certs csr", "crontab"},
		"percent":   {"", `/100\%.yaml --cluster a`, "0%"},
	} {
		file, text := filepath.Join(t.TempDir(), "100%.yaml"), "cluster: a\ncontrollers: [{address: 192.0.2.1}]\n"+c.inventory
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		cluster, _, err := inventory.Load(file, strings.NewReader(text), inventory.WithoutSSH())
		if err != nil {
			t.Fatal(err)
		}
		if got := RenewalAdvice(cluster); !strings.Contains(got, c.has) || strings.Contains(got, c.lacks) {
			t.Errorf("%s: want %q and not %q in: %s", name, c.has, c.lacks, got)
		}
	}
}
