package adoption

import (
	"strings"
	"testing"

	"muster/provision/etcdclient"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/preflight"
	"muster/provision/inventory"
)

// Who a member says it is decides whether it can be taken over.
func TestIdentityOfAdopted(t *testing.T) {
	want := desired.Member{Name: "a", PeerURL: "https://10.0.0.1:2380", ClientURL: "https://10.0.0.1:2379"}
	for name, c := range map[string]struct {
		view etcdclient.View
		want string // in the problem; empty for none
	}{
		"the oldest that is known": {etcdclient.View{ClusterID: 1, Version: "3.4.0"}, ""},
		"older than can be read": {
			etcdclient.View{ClusterID: 1, Version: "3.3.27"}, "etcd on this host has version 3.3.27, but 3.4.0 or newer is needed",
		},
		"no version": {etcdclient.View{ClusterID: 1, Version: ""}, "has version , but 3.4.0 or newer"},
		"another cluster": {
			etcdclient.View{ClusterID: 2, Version: "3.5.0"}, "is a member of cluster 2, but the others are members of cluster 1",
		},
		"full": {etcdclient.View{ClusterID: 1, Version: "3.5.0", Errors: []string{"memberID:7 alarm:NOSPACE "}},
			"has an active alarm (memberID:7 alarm:NOSPACE)"},
		"corrupt": {
			etcdclient.View{ClusterID: 1, Version: "3.5.0", Errors: []string{"memberID:7 alarm:CORRUPT "}}, "has an active alarm",
		},
		"sealed by an interrupted run": {
			etcdclient.View{ClusterID: 1, Version: "3.5.0", Errors: []string{"memberID:120351215609202 alarm:CORRUPT "}}, "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			roster := membership.Roster{ClusterID: 1, Views: map[string]etcdclient.View{"a": c.view},
				Members: planning.Members{{ID: 5, Name: "a", PeerURLs: []string{want.PeerURL}}}}
			run := &engine.Run{Cluster: &inventory.Cluster{}}
			a := &Adoption{State: &converge.State{Run: run, Observer: &converge.Observer{Run: run, Roster: roster}}}
			h := &engine.Host{Host: inventory.Host{Name: "a"}, Want: desired.Host{Member: want}}
			failed, err := preflight.Examiner{Run: a.Run}.Examine([]*engine.Host{h}, a.examination().checkIdentity)
			if err != nil {
				t.Fatal(err)
			}
			switch {
			case c.want == "" && len(failed.Problems) > 0:
				t.Errorf("refused: %v", failed)
			case c.want != "" && (len(failed.Problems) != 1 || !strings.Contains(failed.Problems[0].Text, c.want)):
				t.Errorf("want %q, got %+v", c.want, failed.Problems)
			}
		})
	}
}
