package apply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/doctor"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/workstation"
	"muster/provision/plan"
	"muster/provision/snapshot"
)

func (a *Run) rememberVerified(ctx context.Context) {
	a.verified = true
	a.doubtful = a.s.Ledger.RememberVerified(ctx)
}

func (a *Run) doubtsHistory() bool { return a.doubtful }

// failOnLostWrites observes the members again after their start, and fails if they lack writes or cannot be asked.
func failOnLostWrites(s *converge.State) func(context.Context) error {
	return func(ctx context.Context) error {
		seen := s.Observer.ReadCluster(ctx, converge.ReadOptions{})
		f, found := seen.Findings.Having(diagnosis.DoubtsHistory).First()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case found:
			return engine.Local(hint.Add(errors.New(f.What), f.Remedy))
		case !seen.Serves():
			return engine.Local(hint.Add(errors.New("it is not known whether the members were rolled back: none of them answers now"),
				"run muster status"))
		}
		s.Ledger.Remember(ctx, seen)
		return nil
	}
}

func (a *Run) rememberKubernetes(ctx context.Context) {
	a.s.Ledger.RememberKubernetes(ctx, a.s.Observer.Readings)
}

// warnOfRivals names an etcd that a person has only stopped to make room for a member.
func (a *Run) warnOfRivals(context.Context) {
	s := a.s
	for _, h := range s.Hosts {
		for _, r := range collector.Rivals(h.Facts, h.Want.Member) {
			f := r.Finding(h.Name)
			s.Report(engine.Warning, "verify", h.Name, f.What+"; "+f.Remedy)
		}
	}
}

// warnOfClearSnapshots names the snapshots on the workstation from before the recipient was set.
func (a *Run) warnOfClearSnapshots(context.Context) {
	s := a.s
	if s.Cluster.Backup.EncryptTo() == "" {
		return
	}
	for _, dir := range slices.Compact([]string{workstation.BackupsBesideInventory(s.Cluster), workstation.BackupsBesidePKI(s.Cluster)}) {
		saved, _ := fs.Glob(os.DirFS(dir), "*.db") // the patterns are valid
		automatic, _ := fs.Glob(os.DirFS(dir), "*/*.db")
		all := slices.DeleteFunc(append(saved, automatic...),
			func(name string) bool { return snapshot.IsEncrypted(filepath.Join(dir, name)) })
		if len(all) > 0 {
			s.Report(engine.Warning, "backups", "",
				fmt.Sprintf("%s has snapshots that are not encrypted (%d, such as %s); delete those that you no longer need", dir,
					len(all), all[0]))
		}
	}
}

func (a *Run) endRestore(ctx context.Context) error { return restore.End(ctx, a.s) }

// failIfIncomplete records the baselines for a run that will have no report.
func (a *Run) failIfIncomplete(ctx context.Context) error {
	err := shared.Incomplete(ctx, a.s)
	if err != nil {
		a.s.Baselines.Keep(ctx)
	}
	return err
}

func (a *Run) conclude(ctx context.Context) {
	s, result := a.s, Result{Created: a.creates}
	hasLeft := len(s.Kubernetes.ControlPlane().Members.Leaving) > 0
	hasJoined := len(s.Replaces) == 0 && slices.ContainsFunc(s.Approval.Plan.Changes, isPromotion)
	if !a.creates && (hasLeft || hasJoined) {
		for _, h := range s.Cluster.Hosts {
			result.Endpoints = append(result.Endpoints, h.ClientURL())
		}
	}
	a.o.Conclude(ctx, s, result)
}

func isPromotion(c plan.Change) bool { return c.Kind == plan.Member && c.Action == plan.Promote }

// OpenPoints returns what a new cluster still needs before it is left alone.
func OpenPoints(s *converge.State) diagnosis.Findings {
	return doctor.OpenPoints(s.Cluster, collector.Expiry(s.Desired.Bundle.Hosts[s.Cluster.Hosts[0].Name].Server.Cert),
		workstation.RenewalAdvice(s.Cluster))
}

// warnOfOpenPoints is for a first apply that fails after it has created the cluster. The next one does not list them.
func warnOfOpenPoints(s *converge.State) {
	if len(s.Only(func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" })) == 0 {
		return
	}
	for _, f := range OpenPoints(s) {
		s.Report(engine.Warning, "verify", "", fmt.Sprintf("next step: %s: %s; %s", f.Code, f.What, f.Remedy))
	}
}
