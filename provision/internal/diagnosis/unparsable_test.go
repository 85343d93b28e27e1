package diagnosis

import (
	"fmt"
	"strings"
	"testing"

	"muster/kvserver/report"
	"muster/provision/base/reading"
)

func TestUnparsableCertificates(t *testing.T) {
	const mapped = "SAN iPAddress contains IPv4-mapped IPv6 address"
	seenBy := func(a, b []report.UnparsableCertificate) Findings {
		return unparsableCertificates(newCluster(Evidence{Hosts: []Host{
			{Name: "a", PeerURL: "https://192.0.2.1:2380", Condition: reading.Value(report.Condition{Unparsable: a})},
			{Name: "b", PeerURL: "https://b.example:2380", Condition: reading.Value(report.Condition{Unparsable: b})},
		}}))
	}
	from := func(address, reason string) []report.UnparsableCertificate {
		return []report.UnparsableCertificate{{Address: address, Reason: reason}}
	}
	for want, found := range map[string]Findings{
		`192.0.2.9 is locked out: its certificate cannot be parsed ("odd")`: seenBy(from("192.0.2.9", "odd"), nil),

		"certificate without an address such as ::ffff:127.0.0.1": seenBy(from("192.0.2.9", mapped), from("192.0.2.9", mapped)),
		"the client at a is locked out":                           seenBy(from(report.OwnMachine, mapped), from("192.0.2.1", mapped)),
	} {
		if len(found) != 1 || !found[0].Warning || !strings.Contains(textsOf(found), want) {
			t.Errorf("got %q, want one warning with %q", textsOf(found), want)
		}
	}
	var scan []report.UnparsableCertificate
	for i := range 10 {
		scan = append(scan, from(fmt.Sprint("198.51.100.", i), "malformed certificate")...)
	}
	if found := seenBy(scan, nil); len(found) != mostUnparsable {
		t.Errorf("a scan causes %d warnings", len(found))
	}
}
