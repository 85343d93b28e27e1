package evidence

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/provision/internal/diagnosis"
	"muster/provision/remote"
)

const (
	// pathPatience is how long a connection, or an answer on it, may take. TCP sends a packet three times in that time.
	pathPatience = 4 * time.Second
	// largeMessage fills a jumbo frame.
	largeMessage = 12 << 10
)

// Port is a port of a member, or of its stand-in.
type Port struct {
	// Name is that of the host, and Address is as HOST:PORT.
	Name, Address string
	Host          *remote.Host
	// Networked is false if loopback may be the host's only address.
	Networked bool
	// Echoes reports a stand-in, which sends Name in one line, and then all that it receives. Serves reports a member.
	Echoes, Serves bool
}

// TryPath does from a machine what a member does to reach a port. It returns nil for a path that works,
// and for a port that is not open on its own host either.
func TryPath(ctx context.Context, from *remote.Host, to Port) (*diagnosis.Path, error) {
	fault, detail, err := resolve(ctx, from, to)
	if fault == "" && err == nil {
		fault, detail, err = exchange(ctx, from, to)
	}
	if fault == "" || ctx.Err() != nil {
		return nil, errors.Join(err, ctx.Err())
	}
	p := &diagnosis.Path{To: to.Name, Address: to.Address, Fault: fault, Detail: detail}
	if slices.Contains([]diagnosis.PathFault{diagnosis.Refused, diagnosis.Filtered, diagnosis.WrongMachine}, fault) {
		p.Route = readRoute(ctx, from, to.Address, to.Host)
	}
	return p, nil
}

// resolveScript uses only the sources of a static Go program. The getent of musl has no others, and no option for it.
const resolveScript = `timeout 12 getent -s 'files dns' ahosts "$1" 2>/dev/null
case $? in 0 | 2 | 124) ;; *) getent hosts "$1" ;; esac
true`

func resolve(ctx context.Context, from *remote.Host, to Port) (fault diagnosis.PathFault, detail string, err error) {
	name, _, err := net.SplitHostPort(to.Address)
	if _, notIP := netip.ParseAddr(name); notIP == nil || err != nil {
		return "", "", err
	}
	result, err := from.Run(ctx, remote.Command{Label: "look up " + name, Script: resolveScript, Args: []string{name}, AsLogin: true})
	if err != nil {
		return "", "", err
	}
	var found []netip.Addr
	for word := range strings.FieldsSeq(result.Stdout) {
		if ip, err := netip.ParseAddr(word); err == nil {
			found = append(found, ip)
		}
	}
	switch {
	case len(found) == 0:
		return diagnosis.NoSuchName, "", nil
	case from != to.Host && to.Networked && !slices.ContainsFunc(found, func(ip netip.Addr) bool { return !ip.IsLoopback() }):
		return diagnosis.NameForLoopback, found[0].String(), nil
	}
	return "", "", nil
}

// filtered matches the errors that a port without a listener does not cause.
var filtered = regexp.MustCompile(`(?i)no route|unreachable|denied|not permitted|timed out`)

// exchange reports a fault that it sees twice, because a member may be restarting. A stand-in is not.
func exchange(ctx context.Context, from *remote.Host, to Port) (fault diagnosis.PathFault, detail string, err error) {
	if fault, detail, err = exchangeOnce(ctx, from, to); fault == "" || to.Echoes {
		return fault, detail, err
	}
	return exchangeOnce(ctx, from, to)
}

func exchangeOnce(ctx context.Context, from *remote.Host, to Port) (diagnosis.PathFault, string, error) {
	conn, err := from.DialWithin(ctx, to.Address, pathPatience)
	var failed *ssh.OpenChannelError
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return diagnosis.Filtered, fmt.Sprintf("no answer within %v", pathPatience), nil
	case errors.As(err, &failed) && failed.Reason == ssh.ConnectionFailed && filtered.MatchString(failed.Message):
		return diagnosis.Filtered, failed.Message, nil
	case errors.As(err, &failed) && failed.Reason == ssh.ConnectionFailed:
		if !to.Echoes && (Store{URL: to.Address}).Try(ctx, to.Host).State != Present {
			return "", "", nil
		}
		return diagnosis.Refused, failed.Message, nil
	case err != nil:
		return "", "", err
	}
	defer conn.Close() //nolint:errcheck // nothing is lost
	if to.Echoes {
		return echo(ctx, conn, from.Limit(pathPatience), to.Name)
	}
	if !to.Serves || from == to.Host {
		return "", "", nil
	}
	return compareHandshakes(ctx, conn, from.Limit(pathPatience), to)
}

// closeAfter ends a connection of SSH, which has no deadlines. The function reports whether the time was enough.
func closeAfter(ctx context.Context, conn net.Conn, limit time.Duration) (inTime func() bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	stop := context.AfterFunc(ctx, func() { release(conn) })
	return func() bool {
		defer cancel()
		return stop()
	}
}

func echo(ctx context.Context, conn net.Conn, limit time.Duration, name string) (diagnosis.PathFault, string, error) {
	inTime := closeAfter(ctx, conn, 2*limit) // the stand-in starts a process
	message := make([]byte, largeMessage)
	_, _ = rand.Read(message) // never fails
	go conn.Write(message)    //nolint:errcheck // the reader notices a failure
	greeting, answer := make([]byte, len(name)+1), make([]byte, len(message))
	_, err := io.ReadFull(conn, greeting)
	if err == nil && string(greeting) == name+"\n" {
		_, err = io.ReadFull(conn, answer)
	}
	switch timely := inTime(); {
	case err == nil && bytes.Equal(answer, message):
		return "", "", nil
	case !timely && string(greeting) == name+"\n":
		return diagnosis.LargePacketsLost, "", nil
	case !timely:
		return diagnosis.Filtered, "a connection opens, and nothing arrives on it", nil
	}
	return diagnosis.WrongMachine, "or something on the way ends the connection", nil
}

// compareHandshakes finds a fault only if the member answers its own host.
func compareHandshakes(ctx context.Context, conn net.Conn, limit time.Duration, to Port) (diagnosis.PathFault, string, error) {
	shown, timely := largeHandshake(ctx, conn, limit)
	own, err := to.Host.DialWithin(ctx, to.Address, pathPatience)
	if err != nil {
		return "", "", nil //nolint:nilerr // behind NAT a host may not reach its own address
	}
	defer own.Close() //nolint:errcheck // nothing is lost
	switch right, _ := largeHandshake(ctx, own, limit); {
	case right == nil:
	case !timely:
		return diagnosis.LargePacketsLost, "", nil
	case shown != nil && !shown.Equal(right):
		return diagnosis.WrongMachine, fmt.Sprintf("with the certificate of %q", shown.Subject.CommonName), nil
	}
	return "", "", nil
}

// largeHandshake returns the certificate of a member, or nil. Names of protocols pad its first message.
func largeHandshake(ctx context.Context, conn net.Conn, limit time.Duration) (shown *x509.Certificate, timely bool) {
	const longestName = 255
	inTime := closeAfter(ctx, conn, limit)
	protocols := append(slices.Repeat([]string{strings.Repeat("x", longestName)}, largeMessage/longestName), "muster-join/1", "h2", "http/1.1")
	config := &tls.Config{NextProtos: protocols, InsecureSkipVerify: true} // the caller compares the certificate
	config.VerifyConnection = func(state tls.ConnectionState) error {
		shown = state.PeerCertificates[0]
		return nil
	}
	tls.Client(conn, config).Handshake() //nolint:errcheck // the member refuses a client without a certificate
	return shown, inTime()
}
