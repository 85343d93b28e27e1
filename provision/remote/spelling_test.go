package remote

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAliasWithCapitals(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "config")
	if err := os.WriteFile(file, []byte("Host Etcd1\n HostName 127.0.0.11\nHost etcd2\n HostName 127.0.0.12\nHost Etcd3\n Port 2203\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	d, err := NewDialer(Options{SSHDir: dir, ConfigFiles: []string{file}, AgentSocket: "none"})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	for _, d.config.program = range []string{d.config.program, ""} {
		for name, want := range map[string]string{"Etcd1": "127.0.0.11:22", "Etcd2": "127.0.0.12:22", "Etcd3": "etcd3:2203", "Etcd4": "etcd4:22"} {
			if route, err := d.route(t.Context(), Target{Address: name}); err != nil || route[0].address() != want {
				t.Errorf("%s with ssh %q: %+v, %v", name, d.config.program, route, err)
			}
		}
	}
}
