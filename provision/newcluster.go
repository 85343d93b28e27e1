package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"muster/provision/converge"
	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/backupstore"
	"muster/provision/internal/copies"
	"muster/provision/internal/ledger"
	"muster/provision/observed"
)

// ErrExisted is wrapped when Apply would create an empty cluster in the place of one that existed.
var ErrExisted = errors.New("apply would create an empty cluster")

// bare reports whether no host has, or is known to have had, a member.
func bare(s *converge.State) bool {
	return len(s.Replaces) == 0 && !slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool {
		return h.Facts.Data == observed.DataFilled || h.Facts.Unit.Running() || h.Facts.Record.ClusterID != ""
	})
}

// refuseExisted refuses to create a cluster of which the workstation or the backup place shows
// that it existed: its clients would take the empty one for it.
func refuseExisted(o Options, s *converge.State) func(context.Context) error {
	return func(ctx context.Context) error {
		if o.NewCluster || !bare(s) {
			return nil
		}
		evidence, restore := lastBackup(ctx, s), "muster restore"
		if evidence == "" {
			known, err := ledger.Read(s.Cluster)
			if err != nil {
				s.Report(engine.Warning, "history", "", fmt.Sprintf("%v, so it is unknown whether this cluster existed before", err))
			}
			if known.ClusterID == "" {
				return nil
			}
			evidence = fmt.Sprintf("this workstation saw cluster %s (%s) at revision %d on %s", s.Cluster.Name, known.ClusterID, known.Reached, known.Seen.Local().Format(time.DateTime))
			restore = "muster restore FILE"
		}
		return engine.Local(hint.Add(fmt.Errorf("%w: no host has data, but %s", ErrExisted, evidence),
			fmt.Sprintf("run %s to bring the data back, or muster apply --new-cluster to start without it", restore)))
	}
}

// lastBackup describes the continuous backup at the place of the cluster; empty if there is none.
func lastBackup(ctx context.Context, s *converge.State) string {
	const unknown = "whether this cluster existed before; if it did, run muster restore"
	var last time.Time
	place := backupstore.Place(s.Cluster)
	if backupstore.OnHosts(s.Cluster, place) { // a plan copies no program to a host
		var err error
		if _, last, err = backupstore.Newest(ctx, s.Run, place.URL); err != nil && !errors.Is(err, backupstore.ErrEmpty) {
			s.Report(engine.Warning, "history", "", fmt.Sprintf("%s cannot be read (%v), so it is unknown %s", place.URL, err, unknown))
		}
	} else {
		for _, span := range backupstore.Spans(ctx, s, &copies.Reader{}, unknown) {
			if span.To.After(last) {
				last = span.To
			}
		}
	}
	if last.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s has a continuous backup that was last written on %s", place.URL, last.Local().Format(time.DateTime))
}

// forgetEnded ends the ledger's entry before a new cluster is created, which may get the same ID.
func forgetEnded(s *converge.State) func(context.Context) error {
	return func(context.Context) error {
		if known, _ := ledger.Read(s.Cluster); bare(s) && known.ClusterID != "" {
			ledger.Note(s.Cluster, s.Log, (*ledger.Entry).Delete)
		}
		return nil
	}
}
