package transport

import (
	"sync"
	"time"
)

// catchUps tracks the members that get a snapshot. They then need the entries that were appended
// during its transfer, for about as long again.
type catchUps struct {
	resumption *Resumption // nil: every attempt begins with a new checkpoint

	mu      sync.Mutex
	sending int
	until   time.Time
}

func (c *catchUps) begin() (end func(sent bool)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sending++
	began := time.Now()
	return func(sent bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.sending--
		if until := time.Now().Add(time.Since(began)); sent && until.After(c.until) {
			c.until = until
		}
	}
}

// MemberCatchesUp reports whether a member needs the entries after a snapshot that this member sends
// or has just sent. A transfer that waits for its next attempt counts.
func (t *Transport) MemberCatchesUp() bool {
	t.catchUps.mu.Lock()
	defer t.catchUps.mu.Unlock()
	return t.catchUps.sending > 0 || time.Now().Before(t.catchUps.until)
}
