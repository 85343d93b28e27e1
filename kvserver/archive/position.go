package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"muster/kvserver/internal/backup/objectstore"
	"muster/kvserver/report"
)

// position is how far the archive goes.
type position struct {
	term   uint64
	series string
	last   uint64 // entry
	head   uint64 // the Index of the head, as this member has last read or written it
	// tried is how far the objects of failed uploads may go, and failed the last such log.
	tried  uint64
	failed checksum
	// chain restores the entry last: a snapshot and the logs behind it. It is empty while the
	// series needs a snapshot.
	chain []object
	sums  *checksums
	// versions are those that the store has listed for the objects of the chain.
	versions map[string]string
	// checked is when the chain was compared with the store, and checkPause how long that result is used.
	checked    time.Time
	checkPause time.Duration
	// justListed reports that the present attempt has read the whole archive.
	justListed bool
	untilList  int   // intervals
	logged     int64 // bytes of entries since the snapshot; at least that many after an election
}

// find reads from the archive which series this member continues, and how far it goes.
func (u *uploader) find(ctx context.Context, term uint64) error {
	names, all, err := survey(ctx, u.store)
	if err != nil {
		return err
	}
	// After the list, so that the member has everything that an earlier leader has written.
	if err := u.confirm(ctx, term); err != nil {
		return err
	}
	lists := routinePace
	if u.reportMissing(all) {
		lists = urgentPace
	}
	if u.next == nil || u.next.term != term || slices.ContainsFunc(all, u.next.overtakenIn) {
		u.snapshot.stop()
		next, err := u.resume(ctx, names, all)
		if err != nil {
			return err
		}
		next.term, u.next = term, next
	}
	u.Metrics.noteVerified(verifiedAt(names, u.next.series, u.Clock.Now())) // the member that verifies may be down or restarted
	u.next.untilList, u.next.justListed = lists.pause(len(names)), true
	return nil
}

// overtakenIn reports whether a series is that of the position, and another writer has added to it.
func (p *position) overtakenIn(s *series) bool {
	return s.name == p.series && (s.tip().last > max(p.last, p.tried) || s.head != nil && s.head.Index != p.head)
}

// resume returns the end of what can be restored from the member's series, or a new series.
func (u *uploader) resume(ctx context.Context, names []string, all []*series) (*position, error) {
	own, err := ownSeries(u.Source, all)
	if err != nil {
		return nil, err
	}
	if own == nil {
		if err := checkLocation(ctx, u.store, report.Writer{Name: u.Name, Token: u.Token}); err != nil {
			return nil, err
		}
		own = &series{name: newSeries(all, clusterName(u.Source), u.Clock.Now())}
	}
	p := &position{series: own.name, tried: own.tip().last}
	if own.head != nil {
		p.head = own.head.Index
	}
	r := newReading(u.store, []*series{own}, Point{}, nil)
	if p.sums, err = r.dropUnfinished(ctx, names, own); err != nil {
		return nil, err
	}
	doubtful := func(o object) bool { return p.sums.byName[o.name].Name == "" && !r.sound[o.name] }
	p.last = own.tip().last
	if spans := own.spans(); len(spans) > 0 {
		newest := spans[len(spans)-1]
		if p.last = newest.Index; !newest.Broken {
			p.chain = newest.leadingTo(time.Time{})
		}
	}
	if n := len(p.chain); n > 1 && doubtful(p.chain[n-1]) {
		p.last = p.chain[n-1].first - 1 // that upload may have failed
	}
	switch {
	case len(p.chain) == 0 && p.last+p.head > 0:
		u.reportDamage(errors.New("an object is missing in " + own.name))
	case !p.sums.allFor(p.chain, fingerprint(u.Recipient)):
		u.Logger.Info("the continuous backup may have another recipient; writing a new snapshot")
		p.chain = nil
	case slices.ContainsFunc(p.chain, doubtful):
		u.Logger.Info("an object of the continuous backup cannot be checked; writing a new snapshot")
		p.chain = nil
	}
	for _, o := range p.chain {
		if !o.snapshot {
			p.logged += p.sums.byName[o.name].Size
		}
	}
	return p, nil
}

// dropUnfinished takes out of a series what failed uploads have left at its end, and returns the checksums of its
// newest chain. It reads the objects that have no checksum, unless they are encrypted or the store forbids it.
func (r *reading) dropUnfinished(ctx context.Context, names []string, s *series) (sums *checksums, err error) {
	for base := ""; ; {
		var chain []object
		if spans := s.spans(); len(spans) > 0 {
			chain = spans[len(spans)-1].leadingTo(time.Time{})
		}
		if len(chain) == 0 {
			return readChecksums(ctx, r.store, names, s, nil)
		}
		if chain[0].name != base {
			if sums, err = readChecksums(ctx, r.store, names, s, chain); err != nil {
				return nil, err
			}
			base = chain[0].name
		}
		excluded, err := r.sift(ctx, slices.DeleteFunc(chain, func(o object) bool { return o.encrypted() || sums.byName[o.name].Name != "" }))
		if errors.Is(err, objectstore.ErrUnavailable) {
			return nil, err
		}
		if !excluded {
			return sums, nil
		}
		s.objects = slices.DeleteFunc(s.objects, func(o object) bool { return o.unreadable })
	}
}

func (u *uploader) confirm(ctx context.Context, term uint64) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	if u.Linearize != nil {
		if err := u.Linearize(ctx); err != nil {
			return fmt.Errorf("%w: %w", errDeposed, err)
		}
	}
	if now, leads := u.Source.Leading(); !leads || now != term {
		return errDeposed
	}
	return nil
}

// reportMissing reports writes that are in the archive and no longer in the cluster.
func (u *uploader) reportMissing(all []*series) (found bool) {
	var most int64
	var where string
	own := u.Source.Machine().Lineage()
	for _, s := range all {
		if s.head == nil || len(s.objects) == 0 || s.cluster() != clusterName(u.Source) {
			continue
		}
		n := s.head.missingIn(own)
		if n == 0 && s.leavesAfterHead(u.Source) {
			n = 1 // only the head counts revisions
		}
		if n > most {
			most, where = n, s.name
		}
	}
	u.Metrics.missing.Set(float64(most))
	if most > 0 && u.next == nil {
		u.Logger.Error("the continuous backup has writes that this cluster lacks: its data was rolled back", "revisions", most, "folder", where,
			"hint", "run muster restore to choose between the two timelines")
	}
	return most > 0
}

// newSeries returns the name for a further series of a cluster. The time keeps two clusters with
// one ID apart. The number is above those of all clusters, so that a wrong clock cannot change their order.
func newSeries(all []*series, cluster string, now time.Time) string {
	number := nanoseconds(now) / uint64(time.Millisecond)
	for _, s := range all {
		number = max(number, s.number()+1)
	}
	return branchName(cluster, number)
}
