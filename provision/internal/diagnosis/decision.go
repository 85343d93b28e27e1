package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/provision/snapshot"
	"muster/templates/shellword"
)

// Request limits the sources that Rebuild may choose. The zero Request allows all.
type Request struct {
	// From is the host whose data is wanted.
	From string
	// Snapshot is the position of the snapshot that is wanted.
	Snapshot *report.Position
	// Stored excludes data that exists only in a running member.
	Stored bool
}

// Decision says from which data a cluster is built again, and what that costs.
type Decision struct {
	// Source is nil if there is none, or not the one that was requested.
	Source *Source
	// Best are the sources that lose least, whichever host or snapshot was requested. If there are several, each has
	// writes of its own, and a person must choose.
	Best []Source
	// Copies are the usable data directories, the most complete log first, and those with wrong data last.
	Copies []Source
	// Losses have writes that Source lacks.
	Losses []Source
	// Doubts say what is not known.
	Doubts []string
	// Unknowns are the doubts that come from failed readings, and from the source itself.
	Unknowns []string
	// Complete reports that Source has every acknowledged write, unless a disk was set back and no
	// trace of that is left.
	Complete bool
}

// Rebuild is the only function that decides about lost writes. The findings, recover and restore
// print or execute its result.
func Rebuild(e Evidence, want Request) Decision { return decide(newCluster(e), want) }

func decide(c *cluster, want Request) Decision {
	all := sourcesOf(c, want.From)
	usable := slices.DeleteFunc(ofKind(all, MemberData, Continuous, File), func(s Source) bool { return want.Stored && s.InMemory })
	result := Decision{Best: best(usable), Copies: ofKind(all, MemberData), Doubts: unreadPlaces(c)}
	switch at := slices.IndexFunc(result.Copies, func(s Source) bool { return s.Name == want.From }); {
	case want.Snapshot != nil:
		result.Source = &Source{Kind: File, Holds: *want.Snapshot}
	case at >= 0:
		result.Source = &result.Copies[at]
	case want.From == "" && len(result.Best) > 0:
		result.Source = &result.Best[0]
	default:
		return result
	}
	used := *result.Source
	for _, other := range all {
		relation, _ := report.Compare(used.Holds, other.Holds)
		isGivenUp := other.Kind == File && other.Holds.Cluster != used.Holds.Cluster && c.replaced(other.Holds.Cluster)
		switch {
		case want.Snapshot != nil && isGivenUp: // it is only the last resort, if the operator has no other snapshot
		case lacks(used, other):
			result.Losses = append(result.Losses, other)
		case used.Kind == MemberData && other.Kind == MemberData || used.unread || other.Name == used.Name:
		// Among copies of one history, term and index decide.
		case relation == report.Unknown || relation == report.Forked || relation == report.Behind:
			result.Doubts = append(result.Doubts, fmt.Sprintf("%s may show writes that this source lacks", other))
		}
	}
	result.Doubts, result.Unknowns = append(result.Doubts, flaws(c, used)...), append(unreadPlaces(c), flaws(c, used)...)
	result.Complete = want == Request{} && len(result.Losses)+len(result.Doubts) == 0 && meetsEveryQuorum(used, result.Copies)
	return result
}

// lacks reports whether another source has acknowledged writes that a source does not have.
func lacks(s, other Source) bool {
	if other.unserved {
		return false
	}
	if fork := cmp.Or(s.fork, other.fork); fork != nil && s.Serves != other.Serves && s.Kind == other.Kind {
		// The data directory was not read, but the members have compared their lineages.
		return other.acknowledged.Revision > max(fork.CommonRevision, report.EmptyRevision) || fork.CommonRevision == 0 && !other.Serves
	}
	switch relation, _ := report.Compare(s.Holds, other.acknowledged); relation {
	case report.Behind:
		return !s.Serves || !other.Serves // a follower catches up
	case report.Forked:
		return true
	case report.Unrelated:
		return other.acknowledged.Revision != report.EmptyRevision
	}
	return false
}

// best returns the first source that has the writes of all others, or else one source for each side.
func best(usable []Source) (sides []Source) {
	for _, s := range usable {
		if !slices.ContainsFunc(usable, func(other Source) bool { return lacks(s, other) }) {
			return []Source{s}
		}
		if !slices.ContainsFunc(sides, func(side Source) bool { return !lacks(side, s) }) {
			sides = append(slices.DeleteFunc(sides, func(side Source) bool { return !lacks(s, side) }), s)
		}
	}
	// The side that serves is the one that was set back, so it comes last.
	slices.SortStableFunc(sides, func(a, b Source) int {
		return cmp.Or(falseFirst(a.Serves, b.Serves), cmp.Compare(b.Holds.Revision, a.Holds.Revision))
	})
	return sides
}

func falseFirst(a, b bool) int {
	rank := map[bool]int{true: 1}
	return rank[a] - rank[b]
}

// meetsEveryQuorum reports whether the voters whose logs are missing are too few to have acknowledged
// a write on their own.
func meetsEveryQuorum(used Source, copies []Source) bool {
	if used.unserved || used.Data.Server == "etcd" { // nothing shows that the log of an etcd has lost its end
		return false
	}
	voters := map[string]bool{} // a clone is no second vote
	for _, c := range copies {
		if c.Data.Votes && !c.Data.LogLost && byCompleteness(used, c) <= 0 {
			voters[c.Data.Member] = true
		}
	}
	return used.Data.Voters > 0 && used.Data.Voters-len(voters) <= used.Data.Voters/2
}

// Apart reports whether another source is of a different history than the one that is used.
func (d Decision) Apart(other Source) bool {
	relation, _ := report.Compare(d.Source.Holds, other.acknowledged)
	return relation == report.Forked || relation == report.Unrelated || other.Serves && lacks(other, *d.Source)
}

// Advice says how to use the best sources, as the fix of a finding or the hint of a refusal.
func (d Decision) Advice() string {
	var ways []string
	for _, s := range d.Best {
		ways = append(ways, fmt.Sprintf("%s, which uses %s", d.Command(s), s))
	}
	if len(ways) > 1 {
		return "each side has writes that the others lack, so choose one: run " + strings.Join(ways, ", or ")
	}
	return "run " + strings.Join(ways, "")
}

// Command returns the command that builds the cluster from a source.
func (d Decision) Command(s Source) Command {
	plain := len(d.Best) == 1 && d.Best[0].Name == s.Name
	var args []string
	switch {
	case s.Kind == MemberData && plain && !slices.ContainsFunc(d.Copies, func(c Source) bool { return c.Serves }):
		return Command{Verb: Recover}
	case s.Kind == MemberData:
		return Command{Recover, "--from " + s.Name}
	case s.Kind == File:
		args = append(args, shellword.Join(s.Name))
	case !plain || !s.only || len(d.Copies) > 0:
		args = append(args, "--history", s.Name)
	}
	if s.Span.Broken {
		args = append(args, "--at", s.Span.To.UTC().Format(time.RFC3339Nano))
	}
	if s.encrypted || s.Kind == File && strings.HasSuffix(s.Name, snapshot.EncryptedSuffix) {
		args = append(args, "--identity", "IDENTITY-FILE")
	}
	return Command{Restore, strings.Join(args, " ")}
}

// Loss describes one of the losses.
func (s Source) Loss() string {
	if s.Kind == WriteEvidence {
		return fmt.Sprintf("%s shows writes that this source lacks", s)
	}
	return fmt.Sprintf("%s has writes that this source lacks", s)
}

// Extent says what a snapshot lacks of the cluster that answers; empty if it lacks nothing. The cluster
// of the snapshot is empty if that is not recorded.
func Extent(snapshot, current report.Position) string {
	switch since := current.Revision - snapshot.Revision; {
	case snapshot.Cluster == "", snapshot.Cluster == current.Cluster && since < 0:
		// Without the origin, or after the cluster has lost writes, the revisions cannot be compared.
		return "everything that is not in the snapshot"
	case snapshot.Cluster != current.Cluster:
		return "all present data: the snapshot is from another cluster, or from before a restore"
	case since == 1:
		return "1 revision since the snapshot"
	case since > 1:
		return fmt.Sprintf("%d revisions since the snapshot", since)
	}
	return ""
}
