package redirect

import (
	"slices"
	"time"
)

const (
	// A client with one endpoint repeats a request after 25 ms. One that does so at once has more
	// endpoints, and has met this one again by chance.
	earliestReturn = 5 * time.Millisecond
	latestReturn   = 2 * time.Second
	// evidence is the number of attempts from which a connection is judged.
	evidence = 3
	// A connection is judged again after a time, because its other endpoints can fail or return.
	judgedFor, staysFor = time.Minute, 10 * time.Minute
	// maxAwaited bounds the memory for a connection. Further requests are served.
	maxAwaited = 4096
)

// attempt is a request or a stream.
type attempt struct {
	stream       bool
	content      uint64
	at, deadline time.Time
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
	return pause >= earliestReturn && a.deadline.Sub(earlier.deadline).Abs() < pause*3/4
}

// connection is what has become of the refusals on one connection.
type connection struct {
	since          time.Time
	awaited        []attempt
	returned, gone int
}

// stays reports whether the client seems to have no other endpoint.
func (c *connection) stays() bool {
	return c.returned >= evidence && c.returned > 2*(c.gone+len(c.awaited))
}

func (c *connection) hasOthers() bool { return c.gone >= evidence && c.gone > c.returned }

// returns reports whether the attempt repeats a refused one, and counts that.
func (c *connection) returns(a attempt) bool {
	i := slices.IndexFunc(c.awaited, a.repeats)
	if i >= 0 {
		c.awaited = slices.Delete(c.awaited, i, i+1)
		c.returned++
	}
	return i >= 0
}

// refuse reports whether the attempt is to be refused, and then awaits its return.
func (c *connection) refuse(a attempt) bool {
	if c.stays() || len(c.awaited) >= maxAwaited {
		return false
	}
	c.awaited = append(c.awaited, a)
	return true
}

// expire counts the attempts that have not returned, and reports whether the connection is to be forgotten.
func (c *connection) expire(now time.Time) bool {
	for len(c.awaited) > 0 && now.Sub(c.awaited[0].at) > latestReturn {
		c.awaited = c.awaited[1:]
		c.gone++
	}
	age := now.Sub(c.since)
	return age > staysFor || age > judgedFor && !c.stays()
}
