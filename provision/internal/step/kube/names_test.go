package kube

import (
	"fmt"
	"strings"
	"testing"

	"muster/provision/inventory"
)

func TestStackedEndpointsFollowTheCertificates(t *testing.T) {
	for settings, want := range map[string]string{
		"external: false":                        "https://127.0.0.1:2379",
		"external: true":                         "https://10.0.0.1:2379",
		"external: true, extraSANs: [127.0.0.1]": "https://127.0.0.1:2379",
	} {
		text := fmt.Sprintf("cluster: prod\ntopology: stacked\ncontrollers: [{name: a, address: 10.0.0.1}]\npki: {dir: %q, %s}\n", t.TempDir(), settings)
		cluster, _, err := inventory.Load("muster.yaml", strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(Endpoints(cluster), ","); got != want {
			t.Errorf("%s: %s, want %s", settings, got, want)
		}
	}
}
