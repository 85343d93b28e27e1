// Package clientcerts remembers which certificates the clients of a member present.
//
// A client is a name at an address. Its latest handshake counts, because its older connections
// go on with a certificate that it may have replaced since.
package clientcerts

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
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
	// mostClients bounds the memory, and mostConnections that of one client.
	mostClients, mostConnections = 1000, 64
	// A report has up to mostDue certificates that are due. Others only fill it up to mostNames.
	mostDue, mostNames = 100, 10
)

// Clients is safe for concurrent use. The zero value is ready.
type Clients struct {
	mu         sync.Mutex
	all        map[identity]*client
	unparsable []report.UnparsableCertificate // the latest first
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
		c.saw(certificateOf(chain[0], addressOf(conn), time.Now()), weak.Make(conn))
	}
}

// TrackRefusal notes a handshake that has failed only because the certificate has expired, or because it cannot
// be parsed. Anybody can send other certificates, so those do not count.
func (c *Clients) TrackRefusal(conn net.Conn, cause error, port *tls.Config) {
	if reason, found := strings.CutPrefix(cause.Error(), parseFailure); found {
		c.sawUnparsable(addressOf(conn), reason, time.Now())
		return
	}
	var refusal *tls.CertificateVerificationError
	if !errors.As(cause, &refusal) || port.GetConfigForClient == nil {
		return
	}
	now, chain := time.Now(), refusal.UnverifiedCertificates
	present, err := port.GetConfigForClient(&tls.ClientHelloInfo{})
	if err != nil || !now.After(chain[0].NotAfter) {
		return
	}
	options := x509.VerifyOptions{
		Roots: present.ClientCAs, Intermediates: x509.NewCertPool(), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	for _, issuer := range chain[1:] {
		options.Intermediates.AddCert(issuer)
	}
	unexpired := *chain[0] // the signature is checked on its raw bytes
	unexpired.NotAfter = now
	if _, err := unexpired.Verify(options); err == nil {
		refused := certificateOf(chain[0], addressOf(conn), now)
		refused.Refused = true
		c.saw(refused, weak.Pointer[tls.Conn]{})
	}
}

func certificateOf(cert *x509.Certificate, address string, now time.Time) report.ClientCertificate {
	return report.ClientCertificate{Name: nameOf(cert), Address: address, Begin: cert.NotBefore, End: cert.NotAfter, Seen: now}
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

func (c *Clients) saw(cert report.ClientCertificate, conn weak.Pointer[tls.Conn]) {
	id := identity{cert.Name, cert.Address}
	c.mu.Lock()
	defer c.mu.Unlock()
	one := c.all[id]
	if one == nil {
		c.makeRoom(cert.Seen)
		one = &client{}
		c.all[id] = one
	}
	one.ClientCertificate = cert
	if one.forgetClosed(); len(one.conns) < mostConnections && !slices.Contains(one.conns, conn) {
		one.conns = append(one.conns, conn)
	}
}

// makeRoom forgets the client that matters least, if there are too many.
func (c *Clients) makeRoom(now time.Time) {
	if c.all == nil {
		c.all = map[identity]*client{}
	}
	if len(c.all) < mostClients {
		return
	}
	if all := c.present(now); len(all) >= mostClients {
		last := slices.MaxFunc(all, byUrgency)
		delete(c.all, identity{last.Name, last.Address})
	}
}

// isDue goes by the last connection, so that a short-lived certificate does not count after its client has gone.
func isDue(c report.ClientCertificate) bool { return report.ExpiresSoon(c.Begin, c.End, c.Seen) }

// byUrgency puts the certificates that are due first, and among them those of the clients that are still there.
func byUrgency(a, b report.ClientCertificate) int {
	byEnd := cmp.Or(a.End.Compare(b.End), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Address, b.Address))
	switch {
	case isDue(a) && isDue(b):
		return cmp.Or(b.Seen.Compare(a.Seen), byEnd)
	case isDue(a):
		return -1
	case isDue(b):
		return 1
	}
	return byEnd
}

func (c *client) forgetClosed() {
	c.conns = slices.DeleteFunc(c.conns, func(conn weak.Pointer[tls.Conn]) bool { return conn.Value() == nil })
}

// present forgets the clients that have gone, and returns the others. The caller holds the lock.
func (c *Clients) present(now time.Time) (all []report.ClientCertificate) {
	for id, one := range c.all {
		if one.forgetClosed(); len(one.conns) > 0 {
			one.Seen = now
		}
		// If such a client comes back with that certificate, it counts again.
		leftInTime := !isDue(one.ClientCertificate) && report.ExpiresSoon(one.Begin, one.End, now)
		if leftInTime || now.Sub(one.Seen) > kept {
			delete(c.all, id)
			continue
		}
		all = append(all, one.ClientCertificate)
	}
	return all
}

// mostUrgent returns those of some certificates that fit into a report.
func mostUrgent(all []report.ClientCertificate) []report.ClientCertificate {
	slices.SortFunc(all, byUrgency)
	due := slices.IndexFunc(all, func(c report.ClientCertificate) bool { return !isDue(c) })
	if due < 0 {
		due = len(all)
	}
	return all[:min(len(all), max(min(due, mostDue), mostNames))]
}

// Earliest returns the certificate that ends first for each name: those that are due, and a few that end next.
func (c *Clients) Earliest(now time.Time) []report.ClientCertificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	return mostUrgent(report.EarliestCertificates(c.present(now)))
}

// ByAddress is Earliest with each address of a name whose certificate is due. One name can be in several hands.
func (c *Clients) ByAddress(now time.Time) []report.ClientCertificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.present(now)
	earliest := report.EarliestCertificates(all)
	canWait := func(one report.ClientCertificate) bool { return !isDue(one) && !slices.Contains(earliest, one) }
	return mostUrgent(slices.DeleteFunc(all, canWait))
}
