package converge

import (
	"context"
	"fmt"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/membership"
	"muster/provision/plan"
)

// Installer compares a single host with what it should have, and writes its files and its record.
type Installer struct {
	*engine.Run
	programs     install.Programs
	members      *membership.Cluster
	copy         *Copy
	desired      *Desired
	observer     *Observer
	approval     *Approval
	certificates *Certificates
}

// Compare determines the changes of one host.
func (s *Installer) Compare(ctx context.Context, h *engine.Host) error {
	ca, err := s.caFingerprint()
	if err != nil {
		return engine.Local(err)
	}
	compared := planning.Host{Want: h.Want, Have: h.Facts, Programs: map[string]planning.Content{}, Record: s.record(h, ca),
		Joins: h.Role.New(), Undecided: h.Role.New() && len(s.observer.Roster.Members) == 0}
	if s.observer.Roster.ClusterID != 0 {
		compared.Record.ClusterID = fmt.Sprintf("%x", s.observer.Roster.ClusterID)
		if id := s.observer.Roster.ID(h); id != 0 {
			compared.Record.MemberID = fmt.Sprintf("%x", id)
		}
	}
	if h.Role == engine.Replaced {
		compared.Aside = aside(h)
	}
	for _, b := range h.Want.Binaries {
		program, err := s.programs.For(ctx, h, b)
		if err != nil {
			return engine.Local(err)
		}
		compared.Programs[b.Path] = planning.Content{SHA256: program.SHA256(), Size: program.Size()}
	}
	h.Planned = compared.Compare()
	return nil
}

// CompareAll determines the changes of all hosts for an operation that shows no plan. The
// operation itself starts the members.
func (s *Installer) CompareAll(ctx context.Context) error {
	return s.On(s.Hosts, func(h *engine.Host) error {
		err := s.Compare(ctx, h)
		h.Take(plan.StartMember, plan.RestartMember)
		return err
	})
}

// record returns what the host should remember. It keeps the IDs that it has.
func (s *Installer) record(h *engine.Host, ca string) actual.Record {
	want := h.Facts.Record
	if want.DataDir != h.Want.Member.DataDir {
		want.DataMount = ""
	}
	want.Copy, want.Spares = s.copy.Is, s.copy.Spares
	want.Leaving, want.Saved = false, "" // the operation keeps the host
	want.Cluster, want.Token = s.Cluster.Name, s.Cluster.Token
	want.Member, want.DataDir, want.CA = h.Name, h.Want.Member.DataDir, ca
	return want
}

// caFingerprint returns the fingerprint of the CA; empty when there is none yet.
func (s *Installer) caFingerprint() (string, error) {
	if len(s.desired.Bundle.CA) == 0 {
		return "", nil
	}
	sums, err := actual.Fingerprints(s.desired.Bundle.CA)
	if err != nil {
		return "", err
	}
	return sums[0], nil
}

// InstallBeforeRoll is InstallFiles, except that a healthy member that must be restarted only gets
// what it needs while the others move.
func (s *Installer) InstallBeforeRoll(ctx context.Context, h *engine.Host) error {
	if err := s.certificates.writePeerFiles(ctx, h, plan.WriteBeforeMove); err != nil {
		return err
	}
	return ExceptRolling(s.InstallFiles)(ctx, h)
}

// InstallFiles writes the certificates and the other files, and records on the host which
// cluster it belongs to before its member starts for the first time.
func (s *Installer) InstallFiles(ctx context.Context, h *engine.Host) error {
	if err := install.Guard(ctx, h); err != nil {
		return err
	}
	if err := install.Files(ctx, h); err != nil || len(h.Take(plan.WriteRecord)) == 0 {
		return err
	}
	return s.Record(ctx, h)
}

// Record records on a host which cluster it belongs to.
func (s *Installer) Record(ctx context.Context, h *engine.Host) error {
	ca, err := s.caFingerprint()
	if err != nil {
		return err
	}
	return install.Record(ctx, h, s.record(h, ca), "recorded the cluster in "+h.Want.Paths.Record)
}

func (s *Installer) installAll(ctx context.Context, h *engine.Host) error {
	for _, do := range []func(context.Context, *engine.Host) error{s.programs.Install, s.InstallFiles, install.Unit} {
		if err := do(ctx, h); err != nil {
			return err
		}
	}
	return nil
}
