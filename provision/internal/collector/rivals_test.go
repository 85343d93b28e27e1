package collector

import (
	"fmt"
	"testing"

	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
)

func TestRivals(t *testing.T) {
	member := desired.Member{ClientURL: "https://192.0.2.1:2379", PeerURL: "https://192.0.2.1:2380", MetricsURL: "http://127.0.0.1:2381"}
	facts := actual.Facts{Adoption: actual.Adoption{Unit: "adopted"}, EnabledEtcds: []actual.EnabledEtcd{
		{Unit: "defaults"},
		{Unit: "adopted"},
		{Unit: "peer", ClientPorts: []string{"4001"}},
		{Unit: "apart", ClientPorts: []string{"4001"}, PeerPorts: []string{"7001"}},
		{Unit: "metrics", ClientPorts: []string{"2381"}, PeerPorts: []string{"7001"}},
	}}
	if got, want := fmt.Sprint(Rivals(facts, member)), "[{defaults 2379} {peer 2380} {metrics 2381}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
