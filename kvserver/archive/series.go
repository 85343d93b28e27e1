package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/kvserver/internal/backup/objectstore"
	"muster/kvserver/internal/replica"
)

// series is one folder of an archive.
type series struct {
	name    string
	objects []object // in the order of the log
	head    *head    // nil if it has none that can be read
	// periodic reports the scheduled snapshots of an etcd.
	periodic bool
	thinned  thinned
}

// cluster returns the ID of the cluster, in hexadecimal.
func (s *series) cluster() string {
	id, _, _ := strings.Cut(s.name, ".")
	return id
}

// number returns the number in the name; 0 if it has none.
func (s *series) number() uint64 {
	_, text, _ := strings.Cut(s.name, ".")
	number, _ := strconv.ParseUint(text, 10, 64)
	return number
}

// tip returns the object that goes furthest, a log if there is a choice.
func (s *series) tip() object {
	if len(s.objects) == 0 {
		return object{}
	}
	return s.objects[len(s.objects)-1]
}

// stored returns an entry up to which the uploads are known to have succeeded. The last object may be what a failed
// one has left, but a leader begins a log only behind entries that are stored.
func (s *series) stored() (index uint64) {
	if s.head != nil {
		index = s.head.Index
	}
	return min(s.tip().last, max(index+1, s.tip().first)-1)
}

// group returns the series of objects, without their heads.
func group(objects []object) []*series {
	var all []*series
	for _, o := range objects {
		if len(all) == 0 || all[len(all)-1].name != o.cluster {
			all = append(all, &series{name: o.cluster})
		}
		s := all[len(all)-1]
		s.objects = append(s.objects, o)
	}
	return all
}

// list returns the names of all objects. A store that stops answering must not keep its caller
// from trying again.
func list(ctx context.Context, store Store) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, stuckList)
	defer cancel()
	names, err := store.List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the backup: %w", err)
	}
	return names, nil
}

// entries is list for a part of the objects, with their sizes.
func entries(ctx context.Context, store objectstore.Store, prefix, after string) ([]objectstore.Entry, error) {
	ctx, cancel := context.WithTimeout(ctx, stuckList)
	defer cancel()
	found, err := store.Entries(ctx, prefix, after)
	if err != nil {
		return nil, fmt.Errorf("list the backup: %w", err)
	}
	return found, nil
}

// survey returns the names of all objects, and their series.
func survey(ctx context.Context, store Store) ([]string, []*series, error) {
	names, err := list(ctx, store)
	if err != nil {
		return nil, nil, err
	}
	all, err := readSeries(ctx, store, names)
	return names, all, err
}

// readSeries returns the series that the names belong to.
func readSeries(ctx context.Context, store Store, names []string) (all []*series, err error) {
	all = group(parseObjects(names))
	for _, name := range names {
		folder, ok := strings.CutSuffix(name, "/"+headFile)
		if !ok || !seriesName.MatchString(folder) {
			continue
		}
		at := slices.IndexFunc(all, func(s *series) bool { return s.name == folder })
		if at < 0 {
			at, all = len(all), append(all, &series{name: folder})
		}
		if all[at].head, err = readHead(ctx, store, folder); err != nil {
			return nil, err
		}
	}
	readThinned(names, all)
	return all, nil
}

// headIsCurrent reports whether the head describes all entries of the series.
func (s *series) headIsCurrent() bool {
	return s.head != nil && s.tip().last <= s.head.Lineage.Tip().Last
}

// continues reports whether a series is a later part of the history of another one.
func (s *series) continues(earlier *series) bool {
	switch {
	case s.periodic || earlier.periodic:
		return false
	case s.cluster() != earlier.cluster() || s.tip().last < earlier.tip().last:
		return false
	case s.head != nil && earlier.head != nil:
		// A late head says nothing about the last entries, which a cluster that was set back lacks.
		return earlier.headIsCurrent() && earlier.head.partOf(s.head.Lineage)
	case s.head != nil && s.head.Lineage.ID != 0: // created by a release that writes heads
		return false
	}
	// Only the names can tell: a later leader has begun the series, behind the end of the other.
	return s.objects[0].last >= earlier.tip().last && s.objects[0].term > earlier.tip().term
}

// succeeds reports whether a series is known to have begun after another one, whatever the clocks
// have said.
func (s *series) succeeds(other *series) bool {
	sameKind := s.periodic == other.periodic // the senders of an etcd count from 1
	if s.cluster() == other.cluster() {
		return sameKind && s.number() > other.number()
	}
	// A cluster that is created again gets the ID that a restore has replaced, in a series with a higher number.
	isCreatedAgain := sameKind && other.number() > s.number()
	return s.head != nil && slices.Contains(s.head.Replaces, other.cluster()) && !isCreatedAgain
}

// ownSeries returns the series that goes furthest among those of the member's history; nil if
// there is none.
func ownSeries(source Source, all []*series) (*series, error) {
	var own []*series
	for _, s := range all {
		ok, err := s.belongsTo(source)
		if err != nil {
			return nil, err
		}
		if ok {
			own = append(own, s)
		}
	}
	if len(own) == 0 {
		return nil, nil
	}
	return slices.MaxFunc(own, func(a, b *series) int { return cmp.Compare(a.tip().last, b.tip().last) }), nil
}

// leavesAfterHead reports whether the member has all that a late head describes, and is known to lack
// the end of the series.
func (s *series) leavesAfterHead(source Source) bool {
	tip, own := s.tip(), source.Machine().Lineage()
	if s.headIsCurrent() || !s.head.partOf(own) {
		return false
	}
	if tip.last > own.Tip().Last || own.Excludes(tip.last, tip.term) {
		return true
	}
	logs, _ := source.Committed(tip.last-1, 1) // none if the entry is deleted
	return !tip.snapshot && len(logs) > 0 && !logs[0].AppendedAt.Equal(tip.time)
}

// belongsTo reports whether the member has applied everything that is in the series.
func (s *series) belongsTo(source Source) (bool, error) {
	tip := s.tip()
	if s.cluster() != clusterName(source) || s.head != nil && !s.head.partOf(source.Machine().Lineage()) {
		return false, nil
	}
	if tip.last > 0 && !tip.snapshot {
		// Index and term repeat in another history. The time of the entry, in nanoseconds, does not.
		logs, err := source.Committed(tip.last-1, 1)
		if !errors.Is(err, replica.ErrDeleted) {
			return len(logs) > 0 && logs[0].Term == tip.term && logs[0].AppendedAt.Equal(tip.time), err
		}
	}
	return s.headIsCurrent(), nil
}
