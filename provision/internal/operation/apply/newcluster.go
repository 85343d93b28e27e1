package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/catalog"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/workstation"
	"muster/provision/snapshot"
)

// ErrExisted is wrapped when Apply would create an empty cluster in the place of one that existed.
var ErrExisted = errors.New("apply would create an empty cluster")

// ErrNotNew is wrapped if Options.NewCluster is set for a cluster that exists.
var ErrNotNew = errors.New("--new-cluster is only for the first apply")

// wasVerified reports whether a first apply has come to its end. Until then it may be repeated with the same flags.
func wasVerified(s *converge.State, seen *collector.Result) bool {
	return slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool {
		id := h.Facts.Record.ClusterID
		return id != "" && (id == seen.OwnLedger().ClusterID || !slices.ContainsFunc(s.Hosts, lacksIDs))
	})
}

func lacksIDs(h *engine.Host) bool { return h.Facts.Record.ClusterID == "" }

// refuseExisted refuses to create a cluster of which the workstation or the backup place shows
// that it existed: its clients would take the empty one for it.
func refuseExisted(o Options, s *converge.State, seen *collector.Result) error {
	if o.NewCluster || !shared.NeverInstalled(s) {
		return nil
	}
	f, existed := seen.Findings.Having(diagnosis.Existed).First()
	if !existed {
		warnOfReset(s, seen.Catalog().Restorable())
		if err := diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Create}, seen.Evidence); err != nil {
			return engine.Local(err)
		}
		return refuseCertified(s, seen)
	}
	known := seen.OwnLedger()
	sign := fmt.Sprintf("this workstation saw cluster %s (%s) at revision %d on %s", s.Cluster.Name, known.ClusterID,
		known.Reached, known.Seen.Local().Format(time.DateTime))
	if known.Reached == 0 { // a fresh clone
		sign = fmt.Sprintf("%s lists the members of cluster %s (%s)", workstation.MemberListPath(s.Cluster), s.Cluster.Name,
			known.ClusterID)
	}
	if spans := seen.Spans(); len(spans) > 0 {
		last := spans[len(spans)-1]
		sign = fmt.Sprintf("%s has a continuous backup that was last written on %s", s.Cluster.Backup.To,
			last.To.Local().Format(time.DateTime))
		if last.Remains {
			sign += " and has lost its snapshots"
		}
	}
	if seen.Original.Present() {
		sign += ", and the cluster still runs at " + strings.Join(seen.Original.OrZero().Endpoints, ", ")
	}
	return engine.Local(hint.Add(fmt.Errorf("%w: no host has data, but %s", ErrExisted, sign),
		f.Remedy+"; muster apply --new-cluster starts without the data"))
}

// refuseCertified is for a fresh clone of a directory that a release before 0.12.0 has written, which has no member list.
func refuseCertified(s *converge.State, seen *collector.Result) error {
	members := workstation.UnlistedCertificates(s.Cluster)
	// A first apply that was interrupted has left records on the hosts.
	resumes := slices.ContainsFunc(s.Hosts, shared.WasInstalled)
	if len(members) == 0 || resumes || !seen.OwnLedger().Deleted.IsZero() || s.Copy.Is {
		return nil
	}
	cause := fmt.Errorf("%w: no host has data, but %s has the certificates of %s", ErrExisted, s.Cluster.PKI.Dir,
		strings.Join(members, ", "))
	return engine.Local(hint.Add(cause, "if the cluster runs on other hosts, run muster apply once with the inventory of those, "+
		"and commit the certificate directory; if it is lost, run muster restore; muster apply --new-cluster starts without the data"))
}

// warnOfReset names the way back to the data that a reset has deleted, if the backup location shows such data.
func warnOfReset(s *converge.State, all catalog.Catalog) {
	windows := all.Windows()
	if len(windows) == 0 {
		return
	}
	last := windows[len(windows)-1]
	command := "restore --history " + last.Name()
	if saved, found := all.Final(last).Newest(); found { // that of the reset also has the writes of the last seconds
		command = snapshot.RestoreCommand(saved.Name)
	}
	cause := "the new cluster is empty; the continuous backup in " + s.Cluster.Backup.To + " has data from before the reset"
	s.Report(engine.Warning, "history", "", cause+"; to bring that back instead, run muster "+command)
}

// beginCluster ends the ledger's entry before a new cluster is created, and chooses its token.
func beginCluster(s *converge.State) func(context.Context) error {
	return func(context.Context) error {
		if !shared.NeverInstalled(s) {
			return nil
		}
		s.Ledger.ForgetCluster()
		return s.Surveyor.ChooseToken()
	}
}
