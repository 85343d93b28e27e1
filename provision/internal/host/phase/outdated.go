package phase

import (
	"slices"
	"strings"
	"time"

	"muster/provision/internal/host/actual"
)

// Identity is the same for the records of one restore on all hosts.
func Identity(r actual.Restoring) string { return r.Snapshot + "-" + r.ID }

// IsOutdated reports whether a host has the record of a restore that is over, because the cluster has gone
// on without this host. Such a record must never lead to a command that replaces data.
func (s State) IsOutdated(f actual.Facts) bool {
	return f.Restoring.Snapshot != "" && strings.Contains(s.outdated, Identity(f.Restoring)+"\n")
}

// IsLost reports whether such a host has no member of the present cluster.
func (s State) IsLost(f actual.Facts) bool {
	return s.IsOutdated(f) && f.Record.ClusterID != s.successor
}

// withoutOutdated returns the hosts as if they had no outdated records.
func withoutOutdated(hosts []Host) (current []Host, outdated, successor string) {
	current = slices.Clone(hosts)
	for i, h := range hosts {
		if h.Restoring.Snapshot == "" || h.Restoring.Adopts {
			continue
		}
		if at := slices.IndexFunc(hosts, func(other Host) bool { return hasOutlived(other, h.Restoring, hosts) }); at >= 0 {
			outdated, successor = outdated+Identity(h.Restoring)+"\n", hosts[at].Record.ClusterID
			current[i].Restoring, current[i].OtherMembers = actual.Restoring{}, false
		}
	}
	return current, outdated, successor
}

// clockSlack is more than the clocks of two workstations can differ while both pass the checks of the hosts.
const clockSlack = 10 * time.Minute

// hasOutlived reports whether a host is a verified member of a cluster that came after a restore, or that was
// brought back in its place.
func hasOutlived(h Host, r actual.Restoring, hosts []Host) bool {
	cluster := h.Record.ClusterID
	takesPart := func(h Host) bool { return Identity(h.Restoring) == Identity(r) }
	hasCreated := func(other Host) bool {
		if h.Record.Snapshot == r.Snapshot { // the restore has ended on h, so it has verified all members that it still had
			return takesPart(other) && other.Record.ClusterID == cluster
		}
		return takesPart(other) && clusterOf(other.Facts) == cluster
	}
	switch {
	case cluster == "" || takesPart(h):
		return false
	case h.Record.Aborted == Identity(r):
		return true
	case slices.Contains(strings.Split(r.Replaces, ","), cluster): // the restore was killed before it came to this host
		return false
	case slices.ContainsFunc(hosts, hasCreated): // the restore lacks only its last steps
		return false
	}
	begun := r.Begun
	if r.Replaces != "" { // otherwise only the times show the order
		begun = begun.Add(-clockSlack)
	}
	return h.Record.Joined.After(begun)
}
