package inspect

import (
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/inventory"
)

func TestStatusNamesEtcd(t *testing.T) {
	for binary, want := range map[string]bool{"./etcd": true, "": false} {
		cluster := &inventory.Cluster{Hosts: []inventory.Host{{Name: "a", Server: inventory.Server{Binary: binary}}}}
		var out strings.Builder
		printBriefStatus(&out, cluster, provision.Status{Members: []provision.MemberStatus{{Name: "a", Version: "3.6.5"}}})
		if strings.Contains(out.String(), "server: etcd 3.6.5\n") != want {
			t.Errorf("with the binary %q:\n%s", binary, &out)
		}
	}
}
