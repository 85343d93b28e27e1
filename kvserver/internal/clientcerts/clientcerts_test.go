package clientcerts

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"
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
			clients.saw(&x509.Certificate{Subject: pkix.Name{CommonName: h.name}, NotAfter: now.Add(h.left)}, h.address, pointer, now.Add(-h.ago))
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
		clients.saw(cert, "1", weak.Pointer[tls.Conn]{}, now)
	}
	if got := clients.Earliest(now); len(clients.all) != mostClients || len(got) != mostNames || got[0].Name != "0" {
		t.Errorf("%d clients are kept, and the earliest are %v", len(clients.all), got)
	}
}
