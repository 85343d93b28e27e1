package redirect

import "time"

const (
	// largestProbe is below the 256 KiB up to which grpc-go keeps a request for a repetition.
	largestProbe = 250 << 10
	// Probes are remembered for one or two generations, of at most maxProbes each.
	probeGeneration = 10 * time.Second
	maxProbes       = 1 << 15
)

// probe is a refusal without an error. grpc-go repeats the request at once, but only once: a second
// probe would make a write fail.
type probe struct {
	on *connection
	at time.Time
	// seen is set when an equal request has arrived, on any connection.
	seen bool
}

// settled reports whether an equal request can no longer be the repetition.
func (p *probe) settled(now time.Time) bool { return p.seen && now.Sub(p.at) > latestReturn }

// probes has the latest probe for each content.
type probes struct {
	young, old map[uint64]*probe
	since      time.Time
}

func (p *probes) find(content uint64) *probe {
	if found := p.young[content]; found != nil {
		return found
	}
	return p.old[content]
}

func (p *probes) full() bool { return len(p.young) >= maxProbes }

func (p *probes) add(c *connection, a attempt) {
	added := &probe{on: c, at: a.at}
	p.young[a.content] = added
	c.probes = append(c.probes[max(0, len(c.probes)+1-evidence):], added)
}

func (p *probes) expire(now time.Time) {
	if now.Sub(p.since) > probeGeneration {
		p.young, p.old, p.since = map[uint64]*probe{}, p.young, now
	}
}

// probesStayAway reports whether most of the latest probes have not been seen again.
func (c *connection) probesStayAway() bool {
	unseen := 0
	for _, p := range c.probes {
		if !p.seen {
			unseen++
		}
	}
	return unseen > evidence/2
}
