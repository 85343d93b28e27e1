package runaway

import "muster/kvserver/mvcc"

// account is the growth of one resource while the store was almost full, in bytes.
type account struct {
	prefix string
	cause  Cause // empty unless it is limited

	kept    int64 // new keys that still exist
	old     old   // the sum of periods
	periods []period

	// While it is limited, this member has accepted these bytes.
	enlarged int64
	updated  map[string]int64 // by key, in this minute
}

// old is growth that a compaction frees.
type old struct {
	deleted, rewritten int64
	excused            int64 // written under the limit
}

func (o *old) add(more old, sign int64) {
	o.deleted += sign * more.deleted
	o.rewritten += sign * more.rewritten
	o.excused += sign * more.excused
}

// period is the growth up to a revision.
type period struct {
	old
	last int64
}

func (a *account) created() int64 { return a.kept + a.old.deleted }

func (a *account) growth() int64 { return a.created() + a.old.rewritten }

// note adds a change. A new period begins after periodBytes.
func (a *account) note(change mvcc.Written, periodBytes int64) {
	if change.Created {
		a.kept += change.Bytes
		return
	}
	more := old{deleted: min(a.kept, change.Deleted)}
	a.kept -= more.deleted
	switch {
	case a.cause != "":
		more.excused = change.Bytes
	case change.Deleted == 0:
		more.rewritten = change.Bytes
	case more.deleted > 0: // otherwise older keys are cleaned up
		more.deleted += change.Bytes
	}
	n := len(a.periods) - 1
	if n < 0 || a.periods[n].deleted+a.periods[n].rewritten+a.periods[n].excused >= periodBytes {
		a.periods, n = append(a.periods, period{}), n+1
	}
	a.periods[n].last = change.Revision
	a.periods[n].add(more, +1)
	a.old.add(more, +1)
}

func (a *account) forget(purged int64) {
	for ; len(a.periods) > 0 && a.periods[0].last <= purged; a.periods = a.periods[1:] {
		a.old.add(a.periods[0].old, -1)
	}
}
