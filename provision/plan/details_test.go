package plan

import (
	"strings"
	"testing"
)

func TestTextHasTheKeysAndUnitsOfTheInventory(t *testing.T) {
	for detail, want := range map[string]string{
		"--backup-keep: not set -> 168h0m0s":              "backup.reach: not set -> 1w",
		"--backup-every: 10s -> 1m0s":                     "backup.every: 10s -> 1m",
		"--backup-to: s3://backups/prod":                  "backup.to: s3://backups/prod",
		"--quota-backend-bytes: 8589934592 -> 8589934593": "quota: 8GiB -> 8589934593",
		"--quota-backend-bytes: 1610612736 -> 2000000000": "quota: 1536MiB -> 2GB",
		"--heartbeat-interval: 100 -> 150":                "server.flags.heartbeat-interval: 100 -> 150",
		"--listen-peer-urls: https://a:1 -> https://a:2":  "--listen-peer-urls: https://a:1 -> https://a:2",
		"Service/Environment: A=1, B=2 -> A=1, B=2, C=3":  "Service/Environment: adds C=3",
		"Service/Environment: A=1, B=2 -> B=2":            "Service/Environment: removes A=1",
		"Service/Environment: A=1, B=2 -> A=1, B=3":       "Service/Environment: B=2 -> B=3",
		"Service/Environment: A=1, B=2 -> B=2, A=1":       "Service/Environment: A=1, B=2 -> B=2, A=1",
		"Service/RestartSec: 9s -> 2s":                    "Service/RestartSec: 9s -> 2s",
	} {
		p := &Plan{Hosts: []string{"a"}, Changes: []Change{{Host: "a", Action: Update, Kind: Unit, Details: []string{detail}}}}
		fingerprint := p.Fingerprint()
		var text strings.Builder
		if err := p.WriteText(&text, false); err != nil || !strings.HasSuffix(text.String(), "  "+want+"\n") {
			t.Errorf("%q is printed as %q (%v), want %q", detail, &text, err, want)
		}
		if p.Fingerprint() != fingerprint {
			t.Errorf("printing %q changes the fingerprint", detail)
		}
	}
}
