package history

import "time"

// Lease is a lease of one client and the key that it holds. Times are since the
// start of the episode.
type Lease struct {
	ID  int64
	TTL time.Duration
	Key string // attached, empty until the put was acknowledged

	// Renewed is when the last request was sent that the cluster answered with
	// the whole TTL: the grant or a renewal.
	Renewed time.Duration
	// Revoking is when the client asked for the end, 0 if it did not.
	Revoking time.Duration
	// Revived is when a renewal was sent that succeeded although the end of the
	// lease had been seen, 0 if none did.
	Revived time.Duration
}

// Lease records a lease that was granted.
func (h *History) Lease(l *Lease) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.leases = append(h.leases, l)
}

// promised is until when the lease has to live.
func (l *Lease) promised() time.Duration {
	if l.Revoking != 0 {
		return min(l.Revoking, l.Renewed+l.TTL)
	}
	return l.Renewed + l.TTL
}

// judgeLeases checks that no key went before the time that its lease was
// promised, and that none came back.
func (h *History) judgeLeases(t *truth, v *violations) {
	for _, l := range h.leases {
		if l.Revived != 0 {
			v.add("lease revived", l.Revived, "lease %x was renewed at %v, after its end", l.ID, l.Revived.Round(time.Millisecond))
		}
		if l.Key == "" {
			continue
		}
		for _, w := range t.keys[l.Key] {
			if w.Version != (Version{}) || t.at(l.Key, w.revision-1).LeaseID != l.ID {
				continue
			}
			if gone := t.revisions[w.revision].at; gone < l.promised() {
				v.add("lease ended early", gone, "lease %x of %v was renewed at %v, and its key %s was deleted at %v, revision %d",
					l.ID, l.TTL, l.Renewed.Round(time.Millisecond), l.Key, gone.Round(time.Millisecond), w.revision)
			}
		}
	}
}
