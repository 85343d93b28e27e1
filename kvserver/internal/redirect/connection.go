package redirect

import (
	"slices"
	"time"
)

const (
	// A client with one endpoint repeats a request 25 ms after an error. One that does so at once has more
	// endpoints, and has met this one again by chance.
	earliestReturn = 5 * time.Millisecond
	latestReturn   = time.Second
	// evidence is the number of attempts from which a connection is judged.
	evidence = 6
	// maxRefusals is how often one request is refused if the client has other endpoints. Concurrent
	// requests share the client's turn of endpoints, so each attempt can come here again.
	maxRefusals = 12
	// A connection without refusals is judged again after a time, because its endpoints can change.
	judgedFor, staysFor = time.Minute, 10 * time.Minute
	// maxAwaited bounds the memory for a connection. Further requests are served.
	maxAwaited = 4096
)

// attempt is a request or a stream.
type attempt struct {
	stream       bool
	content      uint64
	at, deadline time.Time
	probed       bool // refused without an error
	refusals     int  // of the earlier attempts
}

// repeats tells a repetition from a new request with the same content by its deadline, which has not
// moved. Equal requests without a deadline count as repetitions, and are served.
func (a attempt) repeats(earlier attempt) bool {
	if a.stream || earlier.stream {
		return a.stream == earlier.stream
	}
	if a.content != earlier.content {
		return false
	}
	pause := a.at.Sub(earlier.at)
	return (earlier.probed || pause >= earliestReturn) && a.deadline.Sub(earlier.deadline).Abs() <= pause*3/4
}

// connection is what has become of the refusals on one connection.
type connection struct {
	since          time.Time // the last refusal
	awaited        []attempt
	returned, gone int
	// probes are the latest ones, up to evidence.
	probes []*probe
	// leaving is set from the last check before a dismissal.
	leaving bool
}

// stays reports whether the client seems to have no other endpoint.
func (c *connection) stays() bool {
	return c.returned >= evidence && c.returned > 10*(c.gone+len(c.awaited))
}

func (c *connection) hasOthers() bool { return c.gone >= evidence/2 && !c.stays() }

// arrive returns how often the attempt has been refused before, and counts its return.
func (c *connection) arrive(a attempt) (refusals int) {
	i := slices.IndexFunc(c.awaited, a.repeats)
	if i < 0 {
		// A delay on its way makes a repetition look like a new request, so the probe shows nothing.
		c.awaited = slices.DeleteFunc(c.awaited, func(earlier attempt) bool { return earlier.probed && earlier.content == a.content })
		return 0
	}
	refusals = c.awaited[i].refusals + 1
	c.awaited = slices.Delete(c.awaited, i, i+1)
	if c.returned++; refusals == maxRefusals { // the other endpoints have failed
		c.returned, c.gone = 0, 0
	}
	return refusals
}

// refuse reports whether the attempt is to be refused, and then awaits its return.
func (c *connection) refuse(a attempt) bool {
	if c.stays() || len(c.awaited) >= maxAwaited || a.refusals > 0 && !c.hasOthers() {
		return false
	}
	c.awaited, c.since = append(c.awaited, a), a.at
	return true
}

// expire counts the attempts that have not returned, and reports whether the connection is to be forgotten.
func (c *connection) expire(now time.Time) bool {
	for len(c.awaited) > 0 && now.Sub(c.awaited[0].at) > latestReturn {
		c.awaited = c.awaited[1:]
		c.gone++
	}
	age := now.Sub(c.since)
	return len(c.awaited) == 0 && (age > staysFor || age > judgedFor && !c.stays())
}
