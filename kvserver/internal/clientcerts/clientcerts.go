// Package clientcerts remembers which certificates the clients of a member present.
//
// A client is a name at an address. Its latest handshake counts, because its older connections
// go on with a certificate that it may have replaced since.
package clientcerts

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
	"weak"

	"muster/kvserver/report"
)

const (
	// kept is how long a client without a connection counts. A daily job stays in the list.
	kept = 25 * time.Hour
	// mostClients bounds the memory, mostConnections that of one client, and mostNames the series of the metrics.
	mostClients, mostConnections, mostNames = 1000, 64, 10
)

// Clients is safe for concurrent use. The zero value is ready.
type Clients struct {
	mu  sync.Mutex
	all map[identity]*client
}

type identity struct{ name, address string }

type client struct {
	report.ClientCertificate
	// conns are weak, so that a port need not report the end of a connection. One that has ended
	// counts until the next garbage collection.
	conns []weak.Pointer[tls.Conn]
}

// Track notes a connection after its handshake.
func (c *Clients) Track(conn *tls.Conn) {
	if chain := conn.ConnectionState().PeerCertificates; len(chain) > 0 {
		c.saw(chain[0], addressOf(conn), weak.Make(conn), time.Now())
	}
}

// addressOf gives the member's own machine one address, whichever interface a client there uses.
func addressOf(conn net.Conn) string {
	remote, isTCP := conn.RemoteAddr().(*net.TCPAddr)
	local, _ := conn.LocalAddr().(*net.TCPAddr)
	if !isTCP || remote.IP.IsLoopback() || local != nil && local.IP.Equal(remote.IP) {
		return report.OwnMachine
	}
	return remote.IP.String()
}

// nameOf also names a certificate without a common name, and returns nothing that a terminal would interpret.
func nameOf(cert *x509.Certificate) string {
	name := cmp.Or(cert.Subject.CommonName, strings.Join(cert.Subject.OrganizationalUnit, ","), strings.Join(cert.DNSNames, ","), "unnamed")
	runes := slices.DeleteFunc([]rune(name), func(r rune) bool { return !unicode.IsPrint(r) })
	return string(runes[:min(len(runes), 64)])
}

func (c *Clients) saw(cert *x509.Certificate, address string, conn weak.Pointer[tls.Conn], now time.Time) {
	id := identity{nameOf(cert), address}
	c.mu.Lock()
	defer c.mu.Unlock()
	one := c.all[id]
	if one == nil {
		c.makeRoom()
		one = &client{}
		c.all[id] = one
	}
	one.ClientCertificate = report.ClientCertificate{Name: id.name, Address: address, Begin: cert.NotBefore, End: cert.NotAfter, Seen: now}
	if one.forgetClosed(); len(one.conns) < mostConnections && !slices.Contains(one.conns, conn) {
		one.conns = append(one.conns, conn)
	}
}

// makeRoom forgets the client whose certificate lasts longest, if there are too many.
func (c *Clients) makeRoom() {
	if c.all == nil {
		c.all = map[identity]*client{}
	}
	if len(c.all) >= mostClients {
		last := slices.MaxFunc(slices.Collect(maps.Values(c.all)), func(a, b *client) int { return a.End.Compare(b.End) })
		delete(c.all, identity{last.Name, last.Address})
	}
}

func (c *client) forgetClosed() {
	c.conns = slices.DeleteFunc(c.conns, func(conn weak.Pointer[tls.Conn]) bool { return conn.Value() == nil })
}

// Earliest returns the certificate that ends first for each name, and only the first ten of those.
func (c *Clients) Earliest(now time.Time) []report.ClientCertificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []report.ClientCertificate
	for id, one := range c.all {
		if one.forgetClosed(); len(one.conns) > 0 {
			one.Seen = now
		}
		if now.Sub(one.Seen) > kept {
			delete(c.all, id)
			continue
		}
		all = append(all, one.ClientCertificate)
	}
	all = report.EarliestCertificates(all)
	return all[:min(len(all), mostNames)]
}
