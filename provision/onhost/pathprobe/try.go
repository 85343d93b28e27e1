// Package pathprobe tries the path to a member. It runs on a host, in musterctl, and connects with the code of musterd.
package pathprobe

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"muster/kvserver/sockets"
)

const (
	// Patience is how long a connection to an IP address, or an answer on it, may take.
	Patience = 4 * time.Second
	// largeMessage fills a jumbo frame.
	largeMessage = 12 << 10
)

// Try is a connection to try.
type Try struct {
	// Address is as HOST:PORT. Source is the address that the connecting member advertises, if that is no name.
	Address string
	Source  netip.Addr
	// StandIn is the name with which a stand-in greets there. Handshake reports that a member listens instead.
	StandIn   string
	Handshake bool
}

// Outcome is how far a connection has come.
type Outcome string

// The values of Outcome.
const (
	Works        Outcome = "works"
	NoSuchName   Outcome = "no such name"
	NoNameServer Outcome = "no name server"
	Refused      Outcome = "refused"
	Blocked      Outcome = "blocked"
	// Stalled means that a large message gets no answer.
	Stalled Outcome = "stalled"
	// Stranger means that something else than the stand-in answers.
	Stranger Outcome = "stranger"
)

// Result is the result of a Try.
type Result struct {
	Outcome Outcome
	Error   string
	// Found are the addresses of a name, and Lookup is the time to find them.
	Found  []netip.Addr
	Lookup time.Duration
	// Certificate is that of a member, as DER.
	Certificate []byte
}

// Limit is the time to connect. A name gets all the time that a member allows, because name servers may be slow.
func (t Try) Limit() time.Duration {
	if _, err := netip.ParseAddrPort(t.Address); err == nil {
		return Patience
	}
	return sockets.OpenTimeout
}

// Dial connects as a member does.
func (t Try) Dial(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Limit())
	defer cancel()
	return sockets.Connect(ctx, t.Address, func(ctx context.Context, network, at string) (net.Conn, error) {
		return sockets.DialFrom(ctx, t.Source, network, at)
	})
}

func (t Try) run(ctx context.Context) Result {
	lookups := make(chan Result, 1)
	go func() { lookups <- t.lookUp(ctx) }()
	var result Result
	conn, err := t.Dial(ctx)
	var network net.Error
	var errno syscall.Errno
	switch {
	case err == nil:
		result = t.Exchange(ctx, conn, Patience)
	case errors.As(err, &network) && network.Timeout():
		result = t.Unanswered()
	case errors.Is(err, syscall.ECONNREFUSED):
		result = Result{Outcome: Refused, Error: syscall.ECONNREFUSED.Error()}
	case errors.As(err, &errno):
		result = Result{Outcome: Blocked, Error: errno.Error()}
	default:
		result = Result{Outcome: Blocked, Error: err.Error()}
	}
	lookup := <-lookups
	if err != nil && lookup.Outcome != Works {
		return lookup
	}
	result.Found, result.Lookup = lookup.Found, lookup.Lookup
	return result
}

// Unanswered is the result when Limit has passed.
func (t Try) Unanswered() Result {
	return Result{Outcome: Blocked, Error: fmt.Sprintf("no answer within %v", t.Limit())}
}

// lookUp only explains the result of Dial, whose timeout does not say which step took the time.
func (t Try) lookUp(ctx context.Context) Result {
	name, _, err := net.SplitHostPort(t.Address)
	if err != nil || net.ParseIP(name) != nil {
		return Result{Outcome: Works}
	}
	ctx, cancel := context.WithTimeout(ctx, t.Limit())
	defer cancel()
	begun := time.Now()
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	var dns *net.DNSError
	switch {
	case err == nil:
		return Result{Outcome: Works, Found: found, Lookup: time.Since(begun)}
	case errors.As(err, &dns) && dns.IsNotFound:
		return Result{Outcome: NoSuchName}
	}
	return Result{Outcome: NoNameServer}
}

// Exchange sends large packets over a connection, and closes it.
func (t Try) Exchange(ctx context.Context, conn net.Conn, limit time.Duration) Result {
	defer conn.Close() //nolint:errcheck // nothing is lost
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	inTime := context.AfterFunc(ctx, func() { _ = conn.Close() }) // a connection through SSH has no deadlines
	switch {
	case t.StandIn != "":
		return echo(conn, t.StandIn, inTime)
	case t.Handshake:
		return largeHandshake(conn, inTime)
	}
	return Result{Outcome: Works}
}

func echo(conn net.Conn, name string, inTime func() bool) Result {
	message := make([]byte, largeMessage)
	_, _ = rand.Read(message) // never fails
	go conn.Write(message)    //nolint:errcheck // the reader notices a failure
	greeting, answer := make([]byte, len(name)+1), make([]byte, len(message))
	_, err := io.ReadFull(conn, greeting)
	greeted := string(greeting) == name+"\n"
	if greeted {
		_, err = io.ReadFull(conn, answer)
	}
	switch timely := inTime(); {
	case err == nil && bytes.Equal(answer, message):
		return Result{Outcome: Works}
	case !timely && greeted:
		return Result{Outcome: Stalled}
	case !timely:
		return Result{Outcome: Blocked, Error: "a connection opens, and nothing arrives on it"}
	}
	return Result{Outcome: Stranger, Error: "or something on the way ends the connection"}
}

// largeHandshake pads its first message with names of protocols.
func largeHandshake(conn net.Conn, inTime func() bool) Result {
	const longestName = 255
	result := Result{Outcome: Works}
	protocols := append(slices.Repeat([]string{strings.Repeat("x", longestName)}, largeMessage/longestName), "muster-join/1", "h2", "http/1.1")
	config := &tls.Config{NextProtos: protocols, InsecureSkipVerify: true} // the caller compares the certificate
	config.VerifyConnection = func(state tls.ConnectionState) error {
		result.Certificate = state.PeerCertificates[0].Raw
		return nil
	}
	// A member logs a warning for a client without a certificate, but not for one that leaves.
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return nil, errors.Join(net.ErrClosed, conn.Close())
	}
	_ = tls.Client(conn, config).Handshake() // any answer shows that the message has arrived
	if !inTime() {
		result.Outcome = Stalled
	}
	return result
}
