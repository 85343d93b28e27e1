package clientcerts

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"weak"

	"muster/kvserver/report"
)

func TestEarliest(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	type handshake struct {
		name, address string
		left, ago     time.Duration
		open          bool
	}
	for name, c := range map[string]struct {
		seen []handshake
		want string
	}{
		"by their ends":        {[]handshake{{"a", "1", 9 * day, 0, true}, {"b", "1", day, 0, true}}, "b@1:1 a@1:9"},
		"renewed":              {[]handshake{{"a", "1", day, time.Hour, true}, {"a", "1", 9 * day, 0, false}}, "a@1:9"},
		"one of two renewed":   {[]handshake{{"a", "1", day, 40 * day, true}, {"a", "2", 9 * day, 0, true}}, "a@1:1"},
		"renewed and moved":    {[]handshake{{"a", "1", day, time.Hour, false}, {"a", "2", 9 * day, 0, true}}, "a@2:9"},
		"a daily job":          {[]handshake{{"a", "1", day, day, false}}, "a@1:1"},
		"gone":                 {[]handshake{{"a", "1", day, 2 * day, false}}, ""},
		"a name with controls": {[]handshake{{"a\x1b\n", "1", day, 0, true}}, "a@1:1"},
	} {
		var clients Clients
		conn := new(tls.Conn)
		for _, h := range c.seen {
			var pointer weak.Pointer[tls.Conn]
			if h.open {
				pointer = weak.Make(conn)
			}
			cert := &x509.Certificate{Subject: pkix.Name{CommonName: h.name}, NotAfter: now.Add(h.left)}
			clients.saw(certificateOf(cert, h.address, now.Add(-h.ago)), pointer)
		}
		var got []string
		for _, cert := range clients.Earliest(now) {
			got = append(got, fmt.Sprintf("%s@%s:%d", cert.Name, cert.Address, cert.End.Sub(now)/day))
		}
		if runtime.KeepAlive(conn); strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestManyClients(t *testing.T) {
	var clients Clients
	now := time.Now()
	for i := range 2 * mostClients {
		cert := &x509.Certificate{Subject: pkix.Name{CommonName: fmt.Sprint(i)}, NotAfter: now.Add(time.Duration(i) * time.Hour)}
		clients.saw(certificateOf(cert, "1", now), weak.Pointer[tls.Conn]{})
	}
	if got := clients.Earliest(now); len(clients.all) != mostClients || len(got) != mostDue || got[0].Name != "0" {
		t.Errorf("%d clients are kept, and the earliest are %v", len(clients.all), got)
	}
}

func TestOneOffClientsHideNoCertificateThatIsDue(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	for name, c := range map[string]struct {
		lifetime, left, ago time.Duration
		most                int
	}{
		"that are valid for an hour": {time.Hour, time.Hour, 0, mostNames},
		"that have gone and expired": {time.Hour, -time.Hour, 2 * time.Hour, 1},
		"that are due themselves":    {365 * day, day, time.Hour, mostDue},
	} {
		var clients Clients
		see := func(name string, lifetime, left, ago time.Duration) {
			cert := report.ClientCertificate{Name: name, Begin: now.Add(left - lifetime), End: now.Add(left), Seen: now.Add(-ago)}
			clients.saw(cert, weak.Pointer[tls.Conn]{})
		}
		see("plugin", 365*day, 5*day, time.Minute)
		for i := range mostClients + 1 {
			see(fmt.Sprint(i), c.lifetime, c.left, c.ago)
		}
		for _, got := range [][]report.ClientCertificate{clients.Earliest(now), clients.ByAddress(now)} {
			if len(got) != c.most || !slices.ContainsFunc(got, func(c report.ClientCertificate) bool { return c.Name == "plugin" }) {
				t.Errorf("beside clients %s, the report has %d certificates, first %v", name, len(got), got[0])
			}
		}
	}
}

func TestEachAddressOfANameThatIsDueIsReported(t *testing.T) {
	var clients Clients
	now := time.Now()
	clients.saw(report.ClientCertificate{Name: "a", Address: "nightly", End: now, Seen: now.Add(-time.Hour)}, weak.Pointer[tls.Conn]{})
	clients.saw(report.ClientCertificate{Name: "a", Address: "renewed", End: now.AddDate(1, 0, 0), Seen: now}, weak.Pointer[tls.Conn]{})
	if got := clients.ByAddress(now); len(got) != 2 || got[0].Address != "nightly" {
		t.Errorf("got %v", got)
	}
}
