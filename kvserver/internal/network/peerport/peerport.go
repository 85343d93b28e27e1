// Package peerport implements a member's peer address: one listener for raft and for
// the RPC between members, and the client side of both.
//
// Every connection starts with a line that contains the protocol and its version,
// the cluster ID and the IDs of both members. The listening side answers with a
// line, too. So a connection between members of different clusters, or to the wrong
// member, is refused before any raft message is decoded, and the refused side gets
// the reason. With TLS the protocol is also negotiated by ALPN, both sides present
// certificates, and Authorize decides whether the certificate belongs to a member:
// raft's decoder trusts every connection.
package peerport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/kvserver/hint"
	"muster/kvserver/internal/base/platform"
	"muster/kvserver/internal/network/quicksocket"
	"muster/kvserver/sockets"
)

// Protocol is the protocol of a peer connection. The names are part of the wire
// format.
type Protocol string

// The protocols of the peer port, each with its version.
const (
	Raft Protocol = "muster-raft/1"
	RPC  Protocol = "muster-peer/1"
	// Join is for a member that knows only an address: the cluster and member IDs in
	// its opening line are ignored.
	Join Protocol = "muster-join/1"
	// Relay carries the requests of the clients of a slow member.
	Relay Protocol = "muster-relay/1"
)

var protocols = []Protocol{Raft, RPC, Join, Relay}

// Protocols are the names that a ServerTLS has to negotiate.
func Protocols() []string {
	names := make([]string, len(protocols))
	for i, protocol := range protocols {
		names[i] = string(protocol)
	}
	return names
}

const (
	handshakeTimeout = sockets.OpenTimeout
	defaultSilence   = 3 * time.Second
	// maxHandshakes bounds the connections that have not been admitted yet.
	maxHandshakes = 256
	maxLine       = 512
)

// ErrRefused is returned to the dialing side when the other member answered
// the opening line with a refusal; the reason is part of the error.
var ErrRefused = errors.New("peer refused the connection")

// ErrRemoved is returned to the dialing side when the other member knows that the
// dialing member was removed from the cluster.
var ErrRemoved = errors.New("the member has been permanently removed from the cluster")

// ErrReplaced is returned to the dialing side when its cluster was replaced by a restore.
var ErrReplaced = errors.New("the cluster of this member has been replaced by a restore or a recovery")

// Config describes one member's peer port.
type Config struct {
	// Cluster and Member are this member's ids.
	Cluster, Member uint64
	// ServerTLS and ClientTLS are both nil for plain TCP. ServerTLS negotiates
	// one of the protocols.
	ServerTLS, ClientTLS *tls.Config
	// Secured, unless nil, is called with each connection after its TLS handshake.
	Secured func(*tls.Conn)
	// CheckAddress checks the address from which a client certificate is used. Nil
	// accepts any address.
	CheckAddress func(context.Context, *x509.Certificate, net.Addr) error
	// Owners, unless nil, returns the members of a certificate that CheckAddress has refused. They can prove it.
	Owners func(*x509.Certificate) []Owner
	// Source, if it is valid, is the address from which this member prefers to connect.
	Source netip.Addr
	// Authorize checks a verified client certificate; it is called only when the
	// client presented one. Nil accepts all certificates signed by the CA.
	Authorize func(*x509.Certificate) error
	// Traffic returns the byte counters for a member. Nil counts nothing.
	Traffic func(member uint64) (sent, received Counter)
	// Sockets opens the sockets; nil is net.Listen.
	Sockets func(network, address string) (net.Listener, error)
	// Removed reports whether an ID belongs to a removed member; nil means none.
	// OnRemoved is called when another member reports that this one was removed.
	Removed   func(member uint64) bool
	OnRemoved func()
	// Replaces reports whether this cluster has replaced another one; nil means none.
	// OnReplaced is called when the member at an address reports that about this cluster.
	Replaces   func(cluster uint64) bool
	OnReplaced func(address string)
	// Acquaintance, unless nil, compares the data of the two members of a connection.
	Acquaintance Acquaintance
	// Admit checks a connection by its protocol and its sender. Nil accepts all.
	Admit func(protocol Protocol, member uint64) error
	// OnEnd, unless nil, is called when the last connection that another member had
	// opened is closed. All data from that member has been read by then.
	OnEnd func(member uint64)
	// OpenTimeout bounds TLS and the opening line together, so that an unknown
	// client that stalls occupies a slot only for a limited time; 0 is 10 s.
	OpenTimeout time.Duration
	// Silence is how long the other member may send nothing before its connection is
	// closed; at least a second. 0 is 3 s.
	Silence time.Duration
	// Compressed accepts the offer of Port.OfferCompressed.
	Compressed bool
	Logger     *slog.Logger

	// Platform is nil, except in a simulation.
	Platform *platform.Platform
}

// Port is a listening peer port.
type Port struct {
	config    Config
	listeners []net.Listener
	accepted  map[Protocol]*queue
	slots     chan struct{}
	closed    chan struct{}
	closeOnce sync.Once
	serving   sync.WaitGroup
	standby   sync.Map // *framedConn by member

	mu      sync.Mutex
	opening map[net.Conn]struct{} // not admitted yet; nil once the port is closed
	inside  map[*admitted]struct{}
}

// Listen opens the addresses (see sockets.Address) and starts admitting connections.
func Listen(addresses []string, config Config) (*Port, error) {
	if config.OpenTimeout == 0 {
		config.OpenTimeout = handshakeTimeout
	}
	if config.Silence == 0 {
		config.Silence = defaultSilence
	}
	if config.Sockets == nil {
		config.Sockets = net.Listen
	}
	p := &Port{
		config:  config,
		slots:   make(chan struct{}, maxHandshakes),
		closed:  make(chan struct{}),
		opening: map[net.Conn]struct{}{},
		inside:  map[*admitted]struct{}{},
	}
	for _, address := range addresses {
		listener, err := config.Sockets(sockets.Split(address))
		if err != nil {
			_ = p.Close()
			return nil, fmt.Errorf("listen for peers on %s: %w", address, err)
		}
		p.listeners = append(p.listeners, listener)
	}
	if len(p.listeners) == 0 {
		return nil, errors.New("listen for peers: no address given")
	}
	p.accepted = map[Protocol]*queue{}
	for _, protocol := range protocols {
		p.accepted[protocol] = newQueue(p.listeners[0].Addr(), p.closed)
	}
	for _, listener := range p.listeners {
		p.serving.Add(1)
		go p.serve(listener)
	}
	return p, nil
}

// Listener yields the admitted connections of one protocol. Closing it does
// not close the port.
func (p *Port) Listener(protocol Protocol) net.Listener { return p.accepted[protocol] }

// Addr is the first listening address.
func (p *Port) Addr() net.Addr { return p.listeners[0].Addr() }

// Close stops listening and ends the connections that were not admitted yet;
// it does not close the others.
func (p *Port) Close() error {
	var errs []error
	p.closeOnce.Do(func() {
		close(p.closed)
		for _, listener := range p.listeners {
			errs = append(errs, listener.Close())
		}
		p.mu.Lock()
		for conn := range p.opening {
			_ = conn.Close()
		}
		p.opening = nil
		p.mu.Unlock()
		p.serving.Wait()
	})
	return errors.Join(errs...)
}

// Expel closes the connections on which a member is the client. It can open new
// ones, unless it is Removed.
func (p *Port) Expel(member uint64) {
	p.mu.Lock()
	var gone []net.Conn
	for conn := range p.inside {
		if conn.from == member {
			gone = append(gone, conn.Conn)
		}
	}
	p.mu.Unlock()
	for _, conn := range gone {
		_ = conn.Close()
	}
}

func (p *Port) serve(listener net.Listener) {
	defer p.serving.Done()
	for {
		conn, err := quicksocket.Listener{Listener: listener}.Accept()
		if err != nil {
			select {
			case <-p.closed:
				return
			case <-time.After(50 * time.Millisecond): // out of descriptors, most likely
				p.config.Logger.Warn("cannot accept a peer connection", "error", err)
				continue
			}
		}
		select {
		case p.slots <- struct{}{}:
			p.serving.Go(func() {
				defer func() { <-p.slots }()
				p.admit(conn)
			})
		default:
			_ = conn.Close()
		}
	}
}

func (p *Port) admit(raw net.Conn) {
	p.mu.Lock()
	if p.opening == nil {
		p.mu.Unlock()
		_ = raw.Close()
		return
	}
	p.opening[raw] = struct{}{}
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		delete(p.opening, raw)
		p.mu.Unlock()
	}()
	conn, line, err := p.handshake(raw)
	if err != nil {
		level := slog.LevelWarn
		if errors.Is(err, io.EOF) { // a load balancer, looking whether somebody listens
			level = slog.LevelDebug
		}
		p.config.Logger.Log(context.Background(), level, "refused a peer connection", "from", raw.RemoteAddr().String(), "error", err)
		_ = raw.Close()
		return
	}
	if line.framed {
		framed := newFramedConn(conn, p.config.Silence, p.config.Platform.Interval(pingInterval))
		if line.standby && line.protocol == RPC {
			p.keepStandby(framed, line.from)
			return
		}
		conn = framed
	}
	p.enter(conn, line)
}

// enter passes a connection to the listener of its protocol.
func (p *Port) enter(conn net.Conn, line opening) {
	inside := &admitted{Conn: p.counted(conn, line.from), port: p, from: line.from}
	p.mu.Lock()
	p.inside[inside] = struct{}{}
	p.mu.Unlock()
	// It may have been removed while its connection was opened.
	if p.isRemoved(line) {
		_ = inside.Close()
		return
	}
	p.accepted[line.protocol].push(inside)
}

// admitted is a connection on which the other side is the client.
type admitted struct {
	net.Conn
	port *Port
	from uint64
}

// Close implements net.Conn.
func (c *admitted) Close() error {
	c.port.mu.Lock()
	_, last := c.port.inside[c]
	delete(c.port.inside, c)
	for other := range c.port.inside {
		last = last && other.from != c.from
	}
	c.port.mu.Unlock()
	if last && c.port.config.OnEnd != nil {
		defer c.port.config.OnEnd(c.from)
	}
	return c.Conn.Close()
}

func (p *Port) handshake(raw net.Conn) (net.Conn, opening, error) {
	if err := raw.SetDeadline(time.Now().Add(p.config.OpenTimeout)); err != nil {
		return nil, opening{}, err
	}
	conn := raw
	var negotiated string
	var certificate *x509.Certificate
	var unauthorized error
	if p.config.ServerTLS != nil {
		secured := tls.Server(raw, p.config.ServerTLS)
		if err := secured.Handshake(); err != nil {
			return nil, opening{}, err
		}
		state := secured.ConnectionState()
		negotiated = state.NegotiatedProtocol
		if len(state.PeerCertificates) > 0 {
			if certificate = state.PeerCertificates[0]; p.config.Authorize != nil {
				unauthorized = p.config.Authorize(certificate)
			}
		}
		if p.config.Secured != nil {
			p.config.Secured(secured)
		}
		conn = secured
	}
	text, err := readLine(conn)
	if err != nil {
		return nil, opening{}, errors.Join(unauthorized, err)
	}
	line, err := parseOpening(text)
	switch {
	case err != nil:
	case p.isRemoved(line):
		_, _ = conn.Write([]byte(removedAnswer + "\n"))
		return nil, line, fmt.Errorf("member %x was removed from the cluster", line.from)
	case line.protocol != Join && line.cluster != p.config.Cluster && p.config.Replaces != nil && p.config.Replaces(line.cluster):
		_, _ = conn.Write([]byte(replacedAnswer + "\n"))
		return nil, line, hint.Add(fmt.Errorf("member %x belongs to cluster %x, which this cluster has replaced", line.from, line.cluster), "turn its machine off")
	case unauthorized != nil: // the client has a certificate of the CA, so it may learn the reason
		err = unauthorized
	default:
		if certificate != nil {
			err = p.checkSource(certificate, raw.RemoteAddr(), line.protocol)
		}
		if err == nil {
			err = p.judge(line, negotiated)
		}
		if err == nil && p.config.Admit != nil {
			err = p.config.Admit(line.protocol, line.from)
		}
	}
	if err != nil {
		_, _ = conn.Write([]byte(refusedPrefix + hint.Line(err) + "\n"))
		return nil, line, err
	}
	line.compressed = line.compressed && p.config.Compressed
	if err := accept(conn, line, p.config.Acquaintance); err != nil {
		return nil, line, err
	}
	return conn, line, conn.SetDeadline(time.Time{})
}

func (p *Port) isRemoved(line opening) bool {
	return line.cluster == p.config.Cluster && p.config.Removed != nil && p.config.Removed(line.from)
}

func (p *Port) judge(line opening, negotiated string) error {
	switch {
	case !slices.Contains(protocols, line.protocol):
		return fmt.Errorf("protocol %q is not supported: this member supports %s", line.protocol, strings.Join(Protocols(), ", "))
	case p.config.ServerTLS != nil && negotiated != string(line.protocol):
		return fmt.Errorf("protocol %q does not match the negotiated %q", line.protocol, negotiated)
	case line.protocol == Join:
		return nil
	case line.cluster != p.config.Cluster:
		return hint.Add(fmt.Errorf("cluster ID mismatch: the connecting member has %x, this member has %x", line.cluster, p.config.Cluster), "check --initial-cluster, --initial-cluster-token and --restore-snapshot")
	case line.to != p.config.Member:
		return hint.Add(fmt.Errorf("member ID mismatch: the connection is for member %x, this is member %x", line.to, p.config.Member), "check the peer URLs")
	case !line.framed:
		return hint.Add(errors.New("the connecting member does not support frames"), "upgrade one release at a time")
	}
	return nil
}
