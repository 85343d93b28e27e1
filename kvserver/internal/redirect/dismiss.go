package redirect

import (
	"net"
	"slices"
	"time"
)

const (
	// repetitionTime is what a client gets to repeat a request after it has read the probe.
	repetitionTime = 75 * time.Millisecond
	// reconnectTime is how long after a dismissal a connection from the same host counts as the client's.
	reconnectTime = 500 * time.Millisecond
	// longestHold is below the 20 s after which grpc-go gives a connection up. The client is then
	// judged again, because it may have lost its other endpoints.
	longestHold = 15 * time.Second
	// maxDismissed leaves most of the port's handshakes to other clients.
	maxDismissed = 512
)

// dismissal is a client that was told to connect again. grpc-go does so at once, and uses its other
// endpoints until the new connection is answered.
type dismissal struct {
	host     string
	at       time.Time
	arrived  bool
	released chan struct{}
}

func hostOf(address net.Addr) string {
	host, _, _ := net.SplitHostPort(address.String()) // empty for all Unix sockets
	return host
}

// dismiss takes this member out of a client's turn of endpoints. That would cut a client with one
// endpoint off, so round trips first rule out that its repetitions are only late.
func (r *Redirector) dismiss(from client, c *connection) {
	from.RoundTrip()
	<-time.After(repetitionTime)
	from.RoundTrip()
	connected := from.RoundTrip()
	r.mu.Lock()
	leaves := connected && c.probesStayAway() && len(r.dismissed) < maxDismissed
	if c.leaving, c.probes = leaves, nil; leaves {
		r.dismissed = append(r.dismissed, &dismissal{host: hostOf(from.Addr()), at: time.Now(), released: make(chan struct{})})
	}
	r.mu.Unlock()
	if leaves {
		from.GoAway()
		r.logger.Debug("keeping a client at its other endpoints", "client", from.Addr().String(), "reason", "processor")
	}
}

// Admit waits while the new connection of a dismissed client is to stay unanswered. The receiver may be nil.
func (r *Redirector) Admit(from net.Addr) {
	if r == nil {
		return
	}
	if d := r.claim(hostOf(from)); d != nil {
		select {
		case <-d.released:
		case <-r.stopped:
		}
	}
}

// claim returns the dismissal that explains a new connection, or nil. If more connections come from a
// host than were dismissed, any of them can be that of another client, and all are released.
func (r *Redirector) claim(host string) *dismissal {
	r.mu.Lock()
	defer r.mu.Unlock()
	recent := func(d *dismissal) bool { return d.host == host && time.Since(d.at) < reconnectTime }
	if i := slices.IndexFunc(r.dismissed, func(d *dismissal) bool { return recent(d) && !d.arrived }); i >= 0 {
		r.dismissed[i].arrived = true
		return r.dismissed[i]
	}
	r.releaseLocked(recent)
	return nil
}

func (r *Redirector) releaseLocked(chosen func(*dismissal) bool) {
	var kept []*dismissal
	for _, d := range r.dismissed {
		if chosen(d) {
			close(d.released)
		} else {
			kept = append(kept, d)
		}
	}
	r.dismissed = kept
}
