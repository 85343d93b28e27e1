package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"muster/provision/archive"
	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/backupstore"
	"muster/provision/internal/copies"
	"muster/provision/internal/ledger"
)

// find compares the histories of the copies, and puts them in order.
func (r *Recovery) find(ctx context.Context) (*Find, error) {
	usable := slices.Clone(r.copies)
	if slices.ContainsFunc(usable, func(c Copy) bool { return !r.replaced(c) }) {
		usable = slices.DeleteFunc(usable, func(c Copy) bool {
			old := r.replaced(c) && c.Host != r.From
			if old {
				r.Report(engine.Warning, "confirm", c.Host, fmt.Sprintf("the data is that of cluster %s, which a restore has replaced", c.Cluster))
			}
			return old
		})
	}
	slices.SortFunc(usable, byCompleteness)
	var lineage string
	for _, c := range usable {
		if c.Lineage != "" && (lineage == "" || c.Host == r.From) {
			lineage = c.Lineage
		}
	}
	for i, c := range usable {
		var err error
		if usable[i].Differs, err = r.tools.Differs(ctx, r.State, copies.Copy(c), lineage); err != nil {
			return nil, err
		}
	}
	return choose(r.Cluster.Name, usable, r.From)
}

// replaced reports whether a restore has replaced the cluster of a copy.
func (r *Recovery) replaced(c Copy) bool {
	known, _ := ledger.Read(r.Cluster) // the records of the hosts may tell as well
	return c.Cluster != known.ClusterID && (slices.Contains(known.Replaced, c.Cluster) || slices.ContainsFunc(r.Hosts, func(h *engine.Host) bool {
		return slices.Contains(strings.Split(h.Facts.Record.Replaces, ","), c.Cluster)
	}))
}

func choose(cluster string, all []Copy, from string) (*Find, error) {
	if len(all) == 0 {
		return nil, hint.Add(errors.New("no host has data that can be used"), "restore the last backup: muster restore FILE")
	}
	find := &Find{Cluster: cluster, Copies: slices.Clone(all), Without: []string{}}
	slices.SortStableFunc(find.Copies, byCompleteness)
	if from != "" {
		at := slices.IndexFunc(find.Copies, func(c Copy) bool { return c.Host == from })
		if at < 0 {
			return nil, hint.Add(fmt.Errorf("%s has no data that can be used", from), "choose one of the others, or omit --from")
		}
		wanted := find.Copies[at]
		find.Copies = slices.Insert(slices.Delete(find.Copies, at, at+1), 0, wanted)
		return find, nil
	}
	best, votes := find.Copies[0], 0
	for i, c := range find.Copies {
		clone := slices.ContainsFunc(find.Copies[:i], func(other Copy) bool { return c.Member != "" && other.Member == c.Member })
		switch {
		case c.Cluster != best.Cluster:
			return nil, hint.Add(fmt.Errorf("%s has data of cluster %s, and %s has data of cluster %s", best.Host, best.Cluster, c.Host, c.Cluster), offer(best, c))
		case c.Differs:
			return nil, hint.Add(fmt.Errorf("%s (revision %d) and %s (revision %d) have different histories, and each may have writes that the other lacks", best.Host, best.Revision, c.Host, c.Revision), offer(best, c))
		case c.Votes && !clone && !c.LogLost:
			votes++
		}
	}
	// Every acknowledged write is on a quorum: one of the members that are left has it, if
	// those that are lost are none.
	find.Complete = best.Voters > 0 && best.Voters-votes < best.Voters/2+1
	return find, nil
}

// offer names the commands for two copies that contradict each other, the higher revision first.
func offer(a, b Copy) string {
	if b.Revision > a.Revision {
		a, b = b, a
	}
	return fmt.Sprintf("choose one: muster recover --from %s, or muster recover --from %s; the other one is saved as a snapshot", a.Host, b.Host)
}

// doubt looks for signs that the cluster had more than the copy.
func (r *Recovery) doubt(ctx context.Context, find *Find) error {
	used := find.Copies[0]
	known, _ := ledger.Read(r.Cluster) // the restore warns
	if r.replaced(used) {
		find.Doubts = append(find.Doubts, fmt.Sprintf("a restore has replaced cluster %s, and the copy has nothing that was written since", used.Cluster))
	}
	if used.LogLost {
		find.Doubts = append(find.Doubts, "the raft log on "+used.Host+" has lost entries, and the copy lacks the newest writes unless its store has them")
	}
	if known.ClusterID == used.Cluster {
		differs, err := r.tools.Differs(ctx, r.State, copies.Copy(used), known.Lineage)
		if err != nil {
			r.Log.Info("cannot compare the copy with the ledger", "error", err)
		}
		if differs {
			find.Doubts = append(find.Doubts, "this workstation has seen another history of the cluster")
		} else if has := find.revision(); has > 0 && known.Reached > has {
			find.Doubts = append(find.Doubts, fmt.Sprintf("this workstation has seen revision %d, and the copy is only known to have revision %d", known.Reached, has))
		}
	}
	spans := backupstore.Spans(ctx, r.State, &r.tools, "whether it has newer writes than the members")
	r.spans, find.Backup = spans, further(spans, used, find.revision(), known.ClusterID)
	// A recovery must not drop what a restore would keep, unless the operator has chosen the copy.
	switch names := branches(spans, used); {
	case find.Backup != nil && r.From == "":
		return backupIsNewer(find.Backup, used)
	case find.Backup == nil && len(names) > 1:
		lacks := fmt.Sprintf("the continuous backup has the histories %s, and the data on %s lacks the writes of one", strings.Join(names, " and "), used.Host)
		if r.From == "" {
			return hint.Add(errors.New("the cluster was set back: "+lacks), "run muster restore to choose among them, "+orDrop(used))
		}
		find.Doubts = append(find.Doubts, "THE CLUSTER WAS SET BACK: "+lacks+"; muster restore lets you choose")
	}
	find.Complete = find.Complete && len(find.Doubts) == 0 && find.Backup == nil
	return ctx.Err()
}

func backupIsNewer(s *archive.Span, c Copy) error {
	return hint.Add(fmt.Errorf("the continuous backup has newer writes than the data on %s", c.Host),
		fmt.Sprintf("run muster restore --history %s to keep them, %s", s.Name(), orDrop(c)))
}

func orDrop(c Copy) string { return fmt.Sprintf("or muster recover --from %s to drop them", c.Host) }

// beyond returns the span of the continuous backup that restores a higher revision than the exact
// one of a copy. The index does not show that if the copy was set back and has had elections since.
func beyond(spans []archive.Span, c Copy, revision int64) (found *archive.Span) {
	for _, s := range spans {
		if s.Cluster == c.Cluster && s.Origin == c.History && !s.Broken && s.Revision > revision {
			found, revision = &s, s.Revision
		}
	}
	return found
}

// revision returns one that the copy has at least: what another member of its history has
// applied is in its log, if that log is the most complete one.
func (f *Find) revision() (most int64) {
	for _, c := range f.Copies {
		if !f.isOther(c) && byCompleteness(f.Copies[0], c) <= 0 {
			most = max(most, c.Revision)
		}
	}
	return most
}

// branches returns the histories in the continuous backup that have the origin of a copy. Index and
// revision do not show that a copy lacks their writes, once it has enough writes of its own.
func branches(spans []archive.Span, c Copy) (names []string) {
	for _, s := range spans {
		if s.Cluster == c.Cluster && s.Origin == c.History && s.Revision != 0 && !slices.Contains(names, s.Name()) {
			names = append(names, s.Name())
		}
	}
	return names
}

// further returns the span of the continuous backup that has writes which a copy lacks. present is
// the ID of the cluster that was seen last.
func further(spans []archive.Span, c Copy, revision int64, present string) (found *archive.Span) {
	for _, s := range spans {
		var newer bool
		if s.Cluster == c.Cluster && (s.Origin == c.History || s.Revision == 0) {
			// Entries without a revision, such as those of elections, are no writes.
			newer = s.Index > c.Index && (s.Revision == 0 || s.Revision > revision)
		} else {
			newer = (s.Cluster == present || s.Cluster == c.Cluster) && c.Time != nil && s.To.After(*c.Time)
		}
		if newer {
			found = &s
		}
	}
	return found
}
