package backups

import (
	"strings"
	"testing"

	"muster/provision/archive"
	"muster/provision/inventory"
)

func TestHistoryTitle(t *testing.T) {
	cluster, _, err := inventory.Load("muster.yaml", strings.NewReader("cluster: prod\ncontrollers: [10.0.0.1]\n"), inventory.WithoutSSH())
	if err != nil {
		t.Fatal(err)
	}
	for endpoints, want := range map[string]string{
		"https://10.0.0.9:2379,https://10.0.0.1:2379": "timeline 123456 of prod",
		"https://10.0.0.1:2479":                       "timeline 123456 of the cluster at 10.0.0.1:2479",
		"":                                            "timeline 123456 of cluster c0",
	} {
		if got := HistoryTitle(cluster, archive.Span{Cluster: "c0", History: "c0.1798000123456", Endpoints: endpoints}); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
