package phase

import (
	"strings"

	"muster/provision/internal/host/actual"
)

// The data of a restore is a history only after its cluster has had a quorum. Until then it replaces no cluster,
// is no source of writes, and is not worth saving. musterd applies the same rule before it retires a member.

// lacksQuorum reports whether so many new members have never run that the others are no quorum.
func (s State) lacksQuorum(hosts []Host) bool {
	neverRan := 0
	for _, h := range hosts {
		switch stage := s.StageOf(h.Facts); {
		case stage == Staged && s.Phase == Switched && h.Data != actual.DataFilled:
			// A member that loads the snapshot at its start looks the same after it has run and was emptied.
		case stage == Former, stage == Staged:
			neverRan++
		}
	}
	members := max(len(hosts), strings.Count(s.Record.Members, "="))
	return 2*neverRan >= members
}

// IsUnserved reports whether the hosts are in a restore that no client has seen on them.
func (s State) IsUnserved() bool { return s.Operation == Restore && !s.HasHistory }

// HasSwitched reports whether such a restore may have changed the files and the data of a host.
func (s State) HasSwitched(f actual.Facts) bool {
	return s.IsUnserved() && f.Restoring.Snapshot != "" && !s.IsOutdated(f)
}

// HasNoHistory reports whether the data directory of a host has only what such a restore, or one that was
// given up, has put there.
func (s State) HasNoHistory(f actual.Facts) bool {
	wasAborted := s.IsOutdated(f) && strings.Contains(s.aborted, Identity(f.Restoring)+"\n")
	if !wasAborted && !s.HasSwitched(f) {
		return false
	}
	back := Back(f.Restoring)
	return back == "" || hasAside(f, back)
}

// Back returns where a host keeps the data of the last cluster that has served; empty if it had none.
func Back(r actual.Restoring) string {
	if r.Members == "" {
		return r.Aside
	}
	return r.Back
}

// NextBack returns Back for a further restore, which moves the data to aside.
func (s State) NextBack(f actual.Facts, aside string) string {
	if s.HasSwitched(f) && s.HasNoHistory(f) {
		return Back(f.Restoring)
	}
	return aside
}
