package provision

import (
	"errors"
	"strings"
	"testing"

	"muster/pki"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
)

func TestOnlyOneSiblingRenewsSharedCertificates(t *testing.T) {
	t.Parallel()
	clusters, _, err := inventory.LoadAll("a.yaml", strings.NewReader(`cluster: prod
controllers: [10.0.0.10]
---
cluster: events
controllers: [{name: events-0, address: 10.0.0.30}]
pki: {dir: prod-pki}
kubernetes: {resources: [events]}
`))
	if err := errors.Join(err, inventory.Together(clusters)); err != nil {
		t.Fatal(err)
	}
	store, renewed := pki.Open(t.TempDir(), pki.Keys{}), map[string]int{}
	for _, c := range clusters {
		if _, _, err := store.Ensure(t.Context(), desired.Certificates(c)); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range clusters {
		_, made, err := store.Renew(t.Context(), desired.Certificates(c), Renewal{All: true}.dueIn(c))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range made {
			renewed[m.Path]++
		}
	}
	for _, path := range []string{"apiserver-etcd-client.crt", "healthcheck-client.crt", "hosts/controller-0/server.crt", "hosts/events-0/server.crt"} {
		if renewed[path] != 1 {
			t.Errorf("%s was renewed %d times", path, renewed[path])
		}
	}
}
