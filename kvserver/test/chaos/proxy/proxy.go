// Package proxy is the network between the members of a cluster, in which
// connections can be cut, slowed down and made lossy for each direction of each
// pair.
package proxy

import (
	"bufio"
	"bytes"
	"errors"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// retransmission is how long TCP waits before it sends a lost segment again;
// it doubles each time.
const retransmission = 200 * time.Millisecond

// Quality is what happens to data on its way from one member to another. The
// zero value is a perfect line.
type Quality struct {
	// Cut holds everything back until the line is whole again.
	Cut bool
	// Delay and Jitter are added to each piece of data.
	Delay, Jitter time.Duration
	// Loss is the share of pieces that TCP has to send again.
	Loss float64
	// Vanish is the share of pieces that never arrive, as behind a faulty proxy.
	Vanish float64
	// Firewall applies to the connections that were opened along the line, in both directions.
	Firewall Rule
}

// Rule is what a firewall does with a connection.
type Rule int

// Reject closes connections, and Drop holds their data back.
const (
	Reject Rule = iota + 1
	Drop
)

// Line is a direction between two members.
type Line struct{ From, To string }

// Network is the lines between members. It is safe for concurrent use.
type Network struct {
	// Sockets can be replaced before Listen.
	Sockets Sockets
	// Distance is added to the delay of a line, whatever its quality is. It can be replaced before Listen.
	Distance func(Line) time.Duration

	// origin tells which member has made a connection, and has sent first on it.
	origin func(conn net.Conn, first []byte) (string, error)
	trap   atomic.Pointer[Trap]

	mu        sync.Mutex
	qualities map[Line]Quality
	changed   chan struct{} // closed with every change
	conns     map[net.Conn]Line
	listeners []net.Listener
	closed    bool
}

// Sockets carry the data of a Network.
type Sockets interface {
	Listen(address string) (net.Listener, error)
	Dial(address string) (net.Conn, error)
}

type tcp struct{}

func (tcp) Listen(address string) (net.Listener, error) { return net.Listen("tcp", address) }
func (tcp) Dial(address string) (net.Conn, error)       { return net.Dial("tcp", address) }

// UnequalDistances gives each line a delay of its own, which follows from the seed. A third of the lines are
// within a zone, a third between zones, and a third between sites.
func UnequalDistances(seed uint64) func(Line) time.Duration {
	return func(line Line) time.Duration {
		// Both directions are of one kind, and still differ.
		pair := rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(min(line.From, line.To)+" "+max(line.From, line.To))))))
		longest := []time.Duration{200 * time.Microsecond, 3 * time.Millisecond, 25 * time.Millisecond}[pair.IntN(3)]
		there, back := pair.Int64N(int64(longest)), pair.Int64N(int64(longest))
		if line.From < line.To {
			return time.Duration(there)
		}
		return time.Duration(back)
	}
}

// New returns a network of perfect lines.
func New(origin func(conn net.Conn, first []byte) (string, error)) *Network {
	return &Network{
		Sockets: tcp{}, Distance: func(Line) time.Duration { return 0 },
		origin: origin, qualities: map[Line]Quality{}, changed: make(chan struct{}), conns: map[net.Conn]Line{},
	}
}

// Listen passes on to address what arrives at front for the member.
func (n *Network) Listen(member, front, address string) error {
	listener, err := n.Sockets.Listen(front)
	if err != nil {
		return err
	}
	n.mu.Lock()
	n.listeners = append(n.listeners, listener)
	n.mu.Unlock()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return // closed
			}
			go n.serve(conn, member, address)
		}
	}()
	return nil
}

func (n *Network) serve(near net.Conn, member, address string) {
	defer func() { _ = near.Close() }()
	far, err := n.Sockets.Dial(address)
	if err != nil {
		return // the member is down; whoever asks will ask often
	}
	defer func() { _ = far.Close() }()
	source := bufio.NewReader(near)
	if _, err := source.Peek(1); err != nil {
		return
	}
	first, _ := source.Peek(source.Buffered())
	from, err := n.origin(near, first)
	if err != nil {
		return // the process is gone, and with it the connection
	}
	there, back := Line{from, member}, Line{member, from}
	if !n.register(near, far, there) {
		return
	}
	defer n.forget(near, far)
	ended := make(chan struct{}, 2)
	go func() { n.pump(source, far, there, there); ended <- struct{}{} }()
	go func() { n.pump(far, near, back, there); ended <- struct{}{} }()
	<-ended
}

func (n *Network) register(near, far net.Conn, line Line) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed || n.qualities[line].Firewall == Reject {
		return false
	}
	n.conns[near], n.conns[far] = line, line
	return true
}

func (n *Network) forget(conns ...net.Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, conn := range conns {
		delete(n.conns, conn)
	}
}

type piece struct {
	data []byte
	due  time.Time
}

// pump passes data on until either end is closed. opened is the line from the dialing member.
func (n *Network) pump(from io.Reader, to io.Writer, line, opened Line) {
	pieces := make(chan piece, 256)
	stop := make(chan struct{})
	go func() {
		defer close(pieces)
		data, distance := make([]byte, 32<<10), n.Distance(line)
		for {
			count, err := from.Read(data)
			if err != nil {
				return
			}
			quality := n.quality(line)
			if rand.Float64() < quality.Vanish {
				continue
			}
			select {
			case pieces <- piece{bytes.Clone(data[:count]), time.Now().Add(distance + delay(quality))}:
			case <-stop:
				return
			}
		}
	}()
	defer close(stop)
	out := trapWriter{to: to, network: n, line: line}
	for p := range pieces {
		if wait := time.Until(p.due); wait > 0 {
			<-time.After(wait)
		}
		if !n.pass(line, opened) || out.write(p.data) != nil {
			return
		}
	}
}

func (n *Network) quality(line Line) Quality {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.qualities[line]
}

func delay(quality Quality) time.Duration {
	delay := quality.Delay
	if quality.Jitter > 0 {
		delay += rand.N(2*quality.Jitter) - quality.Jitter
	}
	for again := retransmission; quality.Loss > 0 && rand.Float64() < quality.Loss && again < 2*time.Second; again *= 2 {
		delay += again
	}
	return delay
}

// pass returns when the line is not cut, false when the network is closed.
func (n *Network) pass(line, opened Line) bool {
	for {
		n.mu.Lock()
		cut, changed, closed := n.qualities[line].Cut || n.qualities[opened].Firewall == Drop, n.changed, n.closed
		n.mu.Unlock()
		if closed || !cut {
			return !closed
		}
		<-changed
	}
}

// Set changes one line.
func (n *Network) Set(line Line, quality Quality) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.qualities[line] = quality
	for conn, opened := range n.conns {
		if opened == line && quality.Firewall == Reject {
			_ = conn.Close()
		}
	}
	n.announce()
}

// announce wakes who waits for a change. The caller holds mu.
func (n *Network) announce() {
	close(n.changed)
	n.changed = make(chan struct{})
}

// Heal makes every line perfect.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.qualities = map[Line]Quality{}
	n.announce()
}

// Reset closes the connections between two members.
func (n *Network) Reset(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for conn, line := range n.conns {
		if line == (Line{a, b}) || line == (Line{b, a}) {
			_ = conn.Close()
		}
	}
}

// Close ends all connections.
func (n *Network) Close() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	n.announce()
	var errs []error
	for _, listener := range n.listeners {
		errs = append(errs, listener.Close())
	}
	for conn := range n.conns {
		_ = conn.Close()
	}
	return errors.Join(errs...)
}
