package phase

import (
	"cmp"
	"encoding/json"
	"path"
	"slices"
	"strings"

	"muster/provision/internal/host/actual"
)

// Stage is what one host has of a restore.
type Stage int

const (
	// Empty is a new machine, or one that has lost its data.
	Empty Stage = iota
	// Former has not been switched, so the restore has not come to its step start.
	Former
	// Staged has the new data, but its member has never run.
	Staged
	// Founded has a member of the new cluster, which may have acknowledged writes.
	Founded
)

func ofRestore(hosts []Host) State {
	s := State{Operation: Restore}
	for _, h := range hosts {
		if r := h.Restoring; r.Snapshot != "" && !r.Adopts && !r.Begun.Before(s.Record.Begun) {
			s.Record = r
		}
	}
	if s.Record.Snapshot == "" {
		return State{}
	}
	verified := false
	for _, h := range hosts {
		if s.isRecorded(h.Facts) && h.Restoring.Aborting { // the data directory may have the old data again
			s.Record.Aborting, s.Phase, s.CanAbort = true, Switching, true
			return s
		}
		if s.isRecorded(h.Facts) { // a resumed run records that only on the hosts that it switches
			s.Record.Unsaved = cmp.Or(s.Record.Unsaved, h.Restoring.Unsaved)
		}
		if s.hasMoved(h.Facts) {
			s.moved, s.cluster = true, cmp.Or(s.cluster, clusterOf(h.Facts))
			verified = verified || h.Record.ClusterID != ""
		}
	}
	var otherMembers bool
	count := map[Stage]int{}
	for _, h := range hosts {
		stage := s.StageOf(h.Facts)
		count[stage]++
		otherMembers = otherMembers || h.OtherMembers
	}
	sameHosts := count[Empty] == 0 && !otherMembers
	switch {
	case verified, count[Founded] > 0 && count[Former] == 0:
		s.Phase = Switched
	case sameHosts: // no host that is still to be built can have voted
		s.Phase = Switching
	case count[Founded] > 0:
		s.Phase = Switched
	default:
		s.Phase = Disrupted
	}
	s.CanAbort = !verified && s.lacksQuorum(hosts)
	s.HasHistory = verified || (count[Founded] > 0 && !s.CanAbort)
	return s
}

func hasAside(f actual.Facts, dir string) bool {
	return slices.ContainsFunc(f.Aside, func(a actual.AsideData) bool { return path.Base(a.Path) == path.Base(dir) })
}

// StageOf returns what a host has of the restore.
func (s State) StageOf(f actual.Facts) Stage {
	filled := f.Data == actual.DataFilled
	if !s.hasMoved(f) {
		switch {
		case s.isRecorded(f):
			return Former
		case !filled:
			return Empty
		case s.isTidied(f), s.cluster != "" && s.cluster == clusterOf(f): // the latter has joined since
			return Founded
		}
		return Former
	}
	switch {
	case f.EtcdData && f.Guard.Refuses && f.Record.ClusterID == "": // the step start lifts the guard
		return Staged
	case f.EtcdData || memberOf(f).Founded:
		return Founded
	case f.Record.ClusterID != "", s.Record.Prepared && !filled:
		return Empty
	}
	return Staged
}

func (s State) isRecorded(f actual.Facts) bool {
	return f.Restoring.Of(s.Record.Snapshot) && f.Restoring.ID == s.Record.ID
}

// hasMoved reports whether the old data of a host is aside. A reboot can start the new member before that is recorded.
func (s State) hasMoved(f actual.Facts) bool {
	if !s.isRecorded(f) {
		return false
	}
	isAside := f.Restoring.Aside == "" || hasAside(f, f.Restoring.Aside)
	member := memberOf(f)
	return f.Restoring.Moved || (isAside && member.Founded && member.Snapshot != "")
}

// isTidied reports whether the restore has ended on a host. An earlier restore can have had the same snapshot.
func (s State) isTidied(f actual.Facts) bool {
	isReplaced := slices.Contains(strings.Split(s.Record.Replaces, ","), f.Record.ClusterID)
	return s.moved && f.Restoring == (actual.Restoring{}) && f.Record.Snapshot == s.Record.Snapshot && !isReplaced
}

type member struct {
	Cluster, Snapshot string
	Founded           bool
}

// memberOf takes a damaged member.json for that of a member which has run.
func memberOf(f actual.Facts) (m member) {
	if f.MemberFile != "" && json.Unmarshal([]byte(f.MemberFile), &m) != nil {
		return member{Founded: true}
	}
	return m
}

func clusterOf(f actual.Facts) string { return cmp.Or(memberOf(f).Cluster, f.Record.ClusterID) }
