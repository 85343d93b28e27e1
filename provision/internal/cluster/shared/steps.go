package shared

import (
	"context"
	"slices"
	"strings"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/kube"
)

// InstallSteps give the hosts all that a member needs but its unit, for apply, restore and adopt. The
// steps in between need the programs, and come before a host gets the certificates and its record.
func InstallSteps(s *converge.State, between ...engine.Step) engine.Step {
	return engine.Group(
		engine.Once("distribute", s.Programs.DistributePlanned(s.Run)),
		engine.EachHost("account", install.CreateSharedAccount(s.Run)),
		engine.EachHost("directories", install.Directories),
		engine.EachHost("programs", converge.ExceptRolling(s.Programs.Install)),
		engine.Group(between...),
		engine.EachHost("files", s.Installer.InstallBeforeRoll),
	)
}

// ConnectStep connects to the hosts, and leaves out a minority that cannot be reached.
func ConnectStep(s *converge.State) engine.Step {
	if len(s.Replaces) > 0 {
		return engine.Once("connect", s.Omissions.ConnectPresent)
	}
	return engine.EachHostOr("connect", engine.Connect, s.Omissions.WithoutFailed)
}

// ReadSteps read the hosts and the machines with a kube-apiserver, and leave out a minority that cannot be read.
func ReadSteps(s *converge.State, name string, look func(context.Context, *engine.Host) error) engine.Step {
	return engine.Group(
		engine.EachHostOr(name, look, s.Omissions.WithoutFailed),
		engine.If(len(s.Cluster.Callers()) > 0, engine.Once("look at kube-apiservers", s.Omissions.LookAtAPIServers)),
	)
}

// LookAtAPIServersStep reads all machines with a kube-apiserver.
func LookAtAPIServersStep(r *engine.Run) engine.Step {
	return engine.If(len(r.Cluster.Callers()) > 0, engine.Once("look at kube-apiservers", apiserver.LookAll(r)))
}

// DeliverSteps bring the machines with a kube-apiserver what they need of a cluster that has been verified.
func DeliverSteps(s *converge.State) engine.Step {
	return engine.If(len(s.Cluster.Callers()) > 0,
		engine.Once("deliver", apiserver.Deliver(s.Run, s.PKI)),
		engine.Once("reach", apiserver.Verify(s.Run, func() pki.Bundle { return s.Desired.Bundle })),
	)
}

// ControlPlaneStep is empty if the inventory knows no control plane.
func ControlPlaneStep(r *engine.Run, do func(context.Context) error) engine.Step {
	return engine.If(len(kube.Machines(r)) > 0, engine.Once(kube.Step, do))
}

// LockSteps begin an operation that rebuilds the cluster on every host.
func LockSteps(r *engine.Run) engine.Step {
	return engine.Group(engine.EachHost("connect", connectAll), engine.Once("lock", r.Lock))
}

// connectAll is engine.Connect for an operation that rebuilds the cluster on every host.
func connectAll(ctx context.Context, h *engine.Host) error {
	err := engine.Connect(ctx, h)
	if err == nil {
		return nil
	}
	lost := "if this machine is lost, enter a new one in the inventory, or remove it from there"
	if fix := hint.Of(err); fix != "" {
		lost = fix + "; " + lost
	}
	return hint.Add(err, lost)
}

// BackupStep comes last, so that an outage of the store delays no change of the cluster. A
// replacement or a restore has succeeded even without the backup, and only warns.
func BackupStep(s *converge.State) engine.Step {
	if datasource.BackupPlace(s.Cluster).URL == "" {
		return engine.Group()
	}
	name, verify := "continuous backup", datasource.VerifyBackup
	if s.Cluster.SendsSnapshots() {
		name, verify = "backup location", datasource.VerifySending
	}
	return engine.Once(name, func(ctx context.Context) error {
		if s.Copy.BackupBelongsToOriginal() {
			return nil
		}
		leads := func(h *engine.Host) bool { v := s.Observer.Roster.Views[h.Name]; return v.Leader == v.MemberID }
		if !s.Cluster.SendsSnapshots() && !slices.ContainsFunc(s.Hosts, leads) {
			s.Report(engine.Warning, name, "", "the continuous backup was not checked: the leader, which writes it, is on a host that is left out")
			return nil
		}
		err := verify(ctx, s.Observer.Sources())
		switch {
		case ctx.Err() != nil:
		case err == nil:
			for _, f := range diagnosis.OfBackupDirs(collector.ReadBackupDirs(ctx, collector.TargetOf(s.Run))) {
				s.Report(engine.Warning, name, f.Where, strings.TrimSuffix(f.What+"; "+f.Remedy, "; "))
			}
		case diagnosis.Verb(s.Operation) != diagnosis.Apply:
			s.Report(engine.Warning, name, "",
				err.Error()+"; the cluster has no current backup until that is repaired, and muster doctor names the fix")
			return nil
		default:
			s.Ledger.RememberVerified(ctx) // the cluster exists, although the run fails
		}
		return err
	})
}
