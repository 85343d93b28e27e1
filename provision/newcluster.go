package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
)

// ErrExisted is wrapped when Apply would create an empty cluster in the place of one that existed.
var ErrExisted = errors.New("apply would create an empty cluster")

// bare reports whether no host has, or is known to have had, a member.
func bare(s *converge.State) bool {
	return len(s.Replaces)+len(s.Members.Former) == 0 && !slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool {
		return h.Facts.Data == actual.DataFilled || h.Facts.Unit.Running() || h.Facts.Record.ClusterID != ""
	})
}

// refuseExisted refuses to create a cluster of which the workstation or the backup place shows
// that it existed: its clients would take the empty one for it.
func refuseExisted(o Options, s *converge.State, seen *collector.Result) error {
	if o.NewCluster || !bare(s) {
		return nil
	}
	f, existed := seen.Findings.Having(diagnosis.Existed).First()
	if !existed {
		if len(seen.Spans()) > 0 {
			s.Report(engine.Warning, "history", "", fmt.Sprintf("the new cluster is empty; the continuous backup in %s has data from before the reset, which muster restore brings back", s.Cluster.Backup.To))
		}
		if err := diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Create}, seen.Observation); err != nil {
			return engine.Local(err)
		}
		return nil
	}
	known := seen.Ledger
	sign := fmt.Sprintf("this workstation saw cluster %s (%s) at revision %d on %s", s.Cluster.Name, known.ClusterID, known.Reached, known.Seen.Local().Format(time.DateTime))
	if spans := seen.Spans(); len(spans) > 0 {
		sign = fmt.Sprintf("%s has a continuous backup that was last written on %s", s.Cluster.Backup.To, spans[len(spans)-1].To.Local().Format(time.DateTime))
	}
	if seen.Original != nil {
		sign += ", and the cluster still runs at " + strings.Join(seen.Original.Endpoints, ", ")
	}
	return engine.Local(hint.Add(fmt.Errorf("%w: no host has data, but %s", ErrExisted, sign), f.Remedy+"; muster apply --new-cluster starts without the data"))
}

// forgetEnded ends the ledger's entry before a new cluster is created, which may get the same ID.
func forgetEnded(s *converge.State) func(context.Context) error {
	return func(context.Context) error {
		if bare(s) {
			s.ForgetCluster()
		}
		return nil
	}
}
