package datasource

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/phase"
	"muster/provision/snapshot"
)

// SaveStopped saves each history that the stopped members have, from its most complete data. That of most hosts comes
// first. It fails if data that cannot be read may have further writes.
func (r *Reader) SaveStopped(ctx context.Context, s *Run, place snapshot.Place) (all []*snapshot.Saved, _ error) {
	state := collector.TargetOf(s.Run).Phase()
	onlyAside := len(s.Only(func(h *engine.Host) bool { return h.Facts.Data == actual.DataFilled })) == 0
	found := make([]formerData, len(s.Hosts))
	unread := s.On(s.Hosts, func(h *engine.Host) (err error) {
		found[slices.Index(s.Hosts, h)], err = r.inspectFirst(ctx, s, h, lastPlaces(h, state, onlyAside))
		return err
	})
	for _, copies := range histories(found) {
		if copies[0].Term <= 1 && copies[0].Revision <= 1 && copies[0].Problem == "" { // the first leader has the second term
			continue
		}
		saved, complete, err := r.saveBest(ctx, s, copies, time.Now(), place)
		if err != nil {
			return all, err
		}
		if all = append(all, saved); !complete && saved.Member != copies[0].Host.Name {
			unread = cmp.Or(unread, errors.New("the most complete data, on "+copies[0].Host.Name+", cannot be read"))
		}
		if complete && len(all) == 1 && errors.Is(unread, ErrUnreadable) { // the others have all that a damaged copy had
			unread = nil
		}
	}
	return all, unread
}

// lastPlaces returns where a host may have the data that clients have seen last.
func lastPlaces(h *engine.Host, state phase.State, onlyAside bool) (places []string) {
	switch {
	case state.Operation == phase.Restore && !state.HasHistory:
		return formerPlaces(h, state)
	case state.Operation == phase.Adoption && !state.HasHistory && h.Facts.MemberFile == "" && !h.Facts.EtcdData:
		return nil // only the database that the adoption has built; the data of the etcd stays
	case h.Facts.Data == actual.DataFilled:
		return []string{h.Want.Member.DataDir}
	case onlyAside:
		for _, aside := range slices.Backward(h.Facts.Aside) {
			places = append(places, aside.Path)
		}
	}
	return places
}

// histories groups copies by their history, the largest group first.
func histories(found []formerData) (groups [][]formerData) {
	for {
		copies := rankFormer(slices.Clone(found), "")
		if len(copies) == 0 {
			slices.SortStableFunc(groups, func(a, b []formerData) int { return len(b) - len(a) })
			return groups
		}
		groups = append(groups, copies)
		found = slices.DeleteFunc(found, func(c formerData) bool {
			return slices.ContainsFunc(copies, func(taken formerData) bool { return taken.Host == c.Host })
		})
	}
}
