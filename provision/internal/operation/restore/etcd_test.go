package restore

import "testing"

// An etcd before 3.7 refuses what this one has written.
func TestOlderEtcd(t *testing.T) {
	for server, want := range map[string]string{"": "", "3.4.23": "3.4.23", "3.6.8": "3.6.8", "3.7.0": "", "3.8.1": ""} {
		if got, err := OlderEtcd(server); err != nil || got != want {
			t.Errorf("for etcd %q: %q, %v, want %q", server, got, err, want)
		}
	}
	if got, err := OlderEtcd("three"); err == nil {
		t.Errorf("%q for no version", got)
	}
}
