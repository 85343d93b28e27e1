package periodic

import (
	"math"
	"time"
)

const (
	// longestPeriod is how often Kubernetes compacts. The removal does not wait for a rarer compaction.
	longestPeriod = 5 * time.Minute
	// The share of the time that the removal gets doubles so often until it is due, when it has all of it.
	doublings = 5
	// removalServing is longer than serving: the removal is in no hurry, and a quiet cluster has few requests.
	removalServing = time.Second
)

// Removal paces the removal of compacted history: as slowly as it can work, and still end half-way to the
// next compaction. It is for one goroutine.
type Removal struct {
	Load *Load
	// Compacted returns the compacted revision.
	Compacted func() int64
	// Urgent reports that space is short.
	Urgent func() bool

	revision int64     // as seen last
	seen     time.Time // when it has changed
	period   time.Duration
	// perRevision is how long the last round has worked for each revision.
	perRevision time.Duration
	ended       int64 // the revision of the last round
}

// observe returns the compacted revision, and measures the time between compactions.
func (r *Removal) observe() int64 {
	revision, now := r.Compacted(), time.Now()
	switch {
	case r.period == 0:
		r.period, r.revision, r.ended = longestPeriod, revision, revision
	case revision != r.revision:
		if !r.seen.IsZero() {
			r.period = min(max(now.Sub(r.seen), time.Millisecond), longestPeriod)
		}
		r.revision, r.seen = revision, now
	}
	return revision
}

// Round calls step until that is done or fails. step calls pause after every few keys; pauses end when stop is
// closed. The removal is behind if the next compaction comes before it has ended.
func (r *Removal) Round(stop <-chan struct{}, step func(pause func()) (done bool, err error)) (err error) {
	target, began := r.observe(), time.Now()
	due := r.period / 2
	needed := float64(r.perRevision) * float64(target-r.ended) / float64(due)
	behind := func() bool { return r.observe() > target }
	work := r.Load.newWork(stop, removalServing, func() float64 {
		if behind() || r.Urgent() {
			return 1
		}
		// The last round tells little if this one has larger transactions.
		late := float64(time.Since(began)) / float64(due)
		return max(needed, math.Exp2(doublings*(late-1)))
	})
	for done := false; !done && err == nil; {
		done, err = step(work.pause)
		r.Load.SetBehind(err == nil && !done && behind())
	}
	if revisions := r.observe() - r.ended; revisions > 0 && err == nil {
		r.perRevision, r.ended = (time.Since(began)-work.paused)/time.Duration(revisions), r.revision
	}
	return err
}
