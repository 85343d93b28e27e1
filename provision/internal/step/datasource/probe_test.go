package datasource

import (
	"strings"
	"testing"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/inventory"
)

func TestHintForAStoreThatRefusesTheMember(t *testing.T) {
	h := &engine.Host{Host: inventory.Host{Name: "a"}}
	h.Want.Account.User = "muster"
	for _, c := range []struct{ to, cause, want string }{
		{"/mnt/our backup", "open x: permission denied", "muster exec a -- chown -RH muster '/mnt/our backup'"},
		{"/mnt/backup", "mkdir x: read-only file system", "the hint of the member"},
		{"s3://bucket/prod", "open keys: permission denied", "the hint of the member"},
	} {
		s := &Run{Run: &engine.Run{Cluster: &inventory.Cluster{Backup: &inventory.Backup{To: c.to}}}}
		if got := hint.Of(probeResult{Error: c.cause, Hint: "the hint of the member"}.ofMember(s, h)); !strings.HasSuffix(got, c.want) {
			t.Errorf("%s, %s: the hint is %q, want %q", c.to, c.cause, got, c.want)
		}
	}
}
