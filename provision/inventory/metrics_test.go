package inventory

import (
	"strings"
	"testing"
)

func TestMetricsStayReachableOnLoopback(t *testing.T) {
	for address, want := range map[string]string{
		"":          "http://127.0.0.1:2381",
		"127.0.0.1": "http://127.0.0.1:2381",
		"0.0.0.0":   "http://0.0.0.0:2381",
		"::":        "http://[::]:2381",
		"fd00::1":   "http://127.0.0.1:2381,http://[fd00::1]:2381",
	} {
		h := Host{Server: Server{MetricsAddress: address, MetricsPort: 2381}}
		if got := strings.Join(h.MetricsListenURLs(), ","); got != want {
			t.Errorf("%q: %s, want %s", address, got, want)
		}
	}
}
