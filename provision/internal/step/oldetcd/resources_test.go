package oldetcd

import (
	"slices"
	"testing"

	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/inventory"
)

func TestResourcesOfKubeadmsPod(t *testing.T) {
	usual := etcdconfig.Resources{Requests: etcdconfig.Quantities{CPU: "100m", Memory: "100Mi"}}
	if got := resourcesOf(usual); got != (inventory.Resources{}) {
		t.Errorf("kubeadm's defaults become %+v", got)
	}
	got := resourcesOf(etcdconfig.Resources{Requests: etcdconfig.Quantities{CPU: "0.5"}, Limits: etcdconfig.Quantities{Memory: "2048Mi"}})
	want := inventory.Resources{Requests: inventory.Amounts{CPU: "500m", Memory: "2Gi"}, Limits: inventory.Amounts{Memory: "2Gi"}}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if keys := Dropped(got, inventory.Resources{Requests: got.Requests}); !slices.Equal(keys, []string{"limits.memory 2Gi"}) {
		t.Errorf("an inventory without limits drops %q", keys)
	}
}
