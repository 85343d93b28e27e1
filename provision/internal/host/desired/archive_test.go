package desired

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The keys for the store reach the server in a file that only it can read.
func TestArchive(t *testing.T) {
	const keys = "[default]\naws_access_key_id = id\naws_secret_access_key = secret\n"
	credentials := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(credentials, []byte(keys+"[admin]\naws_access_key_id = other\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for topology, dir := range map[string]string{"external": "/etc/muster/pki", "stacked": "/etc/kubernetes/pki/etcd"} {
		c := load(t, threeHosts+"topology: "+topology+"\nbackup: {to: s3://bucket/prod, credentials: "+credentials+"}\n")
		hosts, err := For(c, fakeBundle("controller-0", "controller-1", "controller-2"), Known{})
		if err != nil {
			t.Fatal(err)
		}
		file := path.Join(dir, "backup.credentials")
		for _, h := range hosts {
			at := slices.IndexFunc(h.Files, func(f File) bool { return f.Path == file })
			if at < 0 {
				t.Fatalf("%s: no %s", topology, file)
			}
			if f := h.Files[at]; !f.Secret || f.Mode != 0o640 || f.Group != h.Account.Group || string(f.Content) != keys {
				t.Errorf("%s: %+v", topology, f)
			}
			if !slices.Contains(h.Units[0].RestartOn, file) {
				t.Errorf("%s: the member is not restarted for new keys", topology)
			}
			unit := h.Files[slices.IndexFunc(h.Files, func(f File) bool { return f.Path == h.Units[0].Path })]
			if mounts := strings.Contains(string(unit.Content), "mountPath: /etc/ssl/certs"); mounts != (topology == "stacked") {
				t.Errorf("%s: the root certificates are mounted: %t", topology, mounts)
			}
			for _, want := range []string{"--backup-to", "s3://bucket/prod", "--backup-every", "10s", "168h0m0s", file} {
				if !strings.Contains(string(unit.Content), want) {
					t.Errorf("%s: %s is not in\n%s", topology, want, unit.Content)
				}
			}
		}
	}
	c := load(t, threeHosts+"backup: {to: /srv/backups}\n")
	hosts, err := For(c, fakeBundle("controller-0", "controller-1", "controller-2"), Known{})
	if err != nil {
		t.Fatal(err)
	}
	unit := hosts[0].Files[slices.IndexFunc(hosts[0].Files, func(f File) bool { return f.Path == hosts[0].Units[0].Path })]
	if !strings.Contains(string(unit.Content), "\nReadWritePaths=-/srv/backups\n") {
		t.Errorf("the server cannot write to the directory:\n%s", unit.Content)
	}
}
