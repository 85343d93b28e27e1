// Package adoption takes over an etcd that another installer has installed on the hosts, and
// returns to it.
package adoption

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/internal/step/preflight"
	"muster/provision/plan"
)

// Adoption holds the steps that take over an etcd which a unit or a static pod
// runs on all hosts. Where the inventory's data directory is
// the old one, the new members use it, one after the other. Otherwise their
// data is moved by a snapshot: writes are blocked from before it is taken until
// it is verified that the new members have all of it.
//
// Each host records how its old member is started again before that is stopped,
// so that a run that was killed can be repeated at any point, or undone. Nothing
// is deleted.
type Adoption struct {
	*converge.State
	// CAKey is the CA key in PEM, when it is on no host.
	CAKey []byte
	// NewCA, DropV2 and RootPassword are as in provision.AdoptOptions, and Undoes is its Undo.
	NewCA, DropV2, Undoes bool
	RootPassword          string
	// Pause is for how long writes were blocked.
	Pause time.Duration

	mu   sync.Mutex
	olds map[string]*Old // by host; none where only the record is left
	jobs map[string]collector.Reading[[]string]
	// earlier is what an interrupted run has left.
	earlier phase.State
	access  access
	rights  diagnosis.Rights
	// toMove is the snapshot that the new members begin with, sealedAt when
	// writes were blocked first, as far as this run knows.
	toMove   *restore.Restore
	sealedAt time.Time
	// preloaded has an earlier snapshot, which the hosts have loaded.
	preloaded *restore.Restore

	kubeadm       kube.Kubeadm
	kubeadmChange string // empty if the configuration is right
}

// Look finds what is to be taken over.
func (a *Adoption) Look(ctx context.Context, h *engine.Host) error {
	if h.Remote.Privilege().Problem != "" {
		return nil // Preflight tells
	}
	if h.Unit().IsPod() && h.Facts.Unit.Running() && !h.Facts.Unit.NeedsReload {
		return nil // the kubelet runs our own
	}
	old, err := FindOld(ctx, h)
	if errors.Is(err, oldetcd.ErrNothing) {
		return nil // Preflight tells, unless the host remembers one
	}
	if err != nil {
		return err
	}
	var jobs collector.Reading[[]string]
	if !h.Facts.Adoption.Done {
		jobs = collector.ReadJobs(ctx, collector.TargetHost(h), old.namedDir, old.Unit)
		old.dropIgnoredV2(ctx, h)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.olds == nil {
		a.olds, a.jobs = map[string]*Old{}, map[string]collector.Reading[[]string]{}
	}
	a.olds[h.Name], a.jobs[h.Name] = old, jobs
	return nil
}

// inPlace says that the host's new member uses the old one's data.
func (a oldCluster) inPlace(h *engine.Host) bool {
	if h.Facts.Adoption != (actual.Adoption{}) {
		return h.Facts.Adoption.InPlace
	}
	old := a.olds[h.Name]
	if old == nil || old.DataDir() != h.Want.Member.DataDir {
		return false
	}
	// In a static pod musterd takes etcd's place where that was, and etcd's data
	// is put aside.
	return !h.Unit().IsPod() || h.Server.Binary != ""
}

// InPlace says that all of them do.
func (a *Adoption) InPlace() bool {
	return !slices.ContainsFunc(a.Hosts, func(h *engine.Host) bool { return !a.oldCluster().inPlace(h) })
}

// IsOver reports whether all hosts were taken over already, and nothing is left to do.
func (a *Adoption) IsOver() bool {
	return !slices.ContainsFunc(a.Hosts, func(h *engine.Host) bool {
		return !h.Facts.Adoption.Done || h.Facts.Restoring != (actual.Restoring{})
	})
}

// begun reports whether an earlier run has stopped members, or may have.
func (a oldCluster) begun() bool {
	return slices.ContainsFunc(a.Hosts, func(h *engine.Host) bool { return h.Facts.Adoption != (actual.Adoption{}) })
}

// Survey asks the members who they are, with the credentials that the adoption will use.
func (a *Adoption) Survey(ctx context.Context) error {
	if err := preflight.Outdated(a.Run, a.PKI); err != nil {
		return err
	}
	a.earlier = collector.TargetOf(a.Run).Phase()
	if err := a.examination().leaveOutNew(); err != nil {
		return err
	}
	a.Desired.AdoptedCA, a.Desired.AdoptedLeaf = a.examination().oldAlgorithms()
	bundle, _, err := a.PKI.Examine(desired.Certificates(a.Cluster))
	if err != nil {
		return engine.Local(err)
	}
	if err := a.examination().checkCA(bundle.CA); err != nil {
		return err
	}
	a.Desired.Identify(bundle)
	if err := a.examination().findKey(ctx); err != nil {
		return err
	}
	if err := a.oldCluster().readAccess(ctx); err != nil {
		return err
	}
	a.oldCluster().askRunning()
	if err := a.Observer.Ask(ctx, a.Hosts); err != nil {
		return err
	}
	bootstraps := map[string]desired.Bootstrap{}
	for _, h := range a.Hosts {
		own, known := planning.BootstrapOf(h.Facts.Files[h.Unit().Path].Text)
		if !a.oldCluster().inPlace(h) {
			if known && a.proved() { // otherwise it creates a cluster, whatever a run that was undone has told it
				bootstraps[h.Name] = own
			}
			continue
		}
		if !known || own.State != "existing" {
			own = desired.Founding(a.Cluster)
			own.State = "existing"
		}
		bootstraps[h.Name] = own
	}
	return a.Desired.SetBootstraps(bootstraps)
}

// MakeCertificates creates the missing certificates and determines what is to be installed.
func (a *Adoption) MakeCertificates(ctx context.Context) error {
	if err := a.Certificates.Make(ctx); err != nil {
		return err
	}
	a.oldCluster().askRunning()
	if err := a.Installer.CompareAll(ctx); err != nil {
		return err
	}
	for _, h := range a.Hosts {
		for i := range h.Planned { // the old member may use the directory
			if c := &h.Planned[i]; c.Task == plan.MakeDirectory && c.Name == h.Want.Member.DataDir {
				c.Task = plan.MakeDataDirectory
			}
		}
	}
	return nil
}

// adoption is what the host remembers, or will, of its old member.
func (a oldCluster) adoption(h *engine.Host) actual.Adoption {
	if h.Facts.Adoption != (actual.Adoption{}) {
		return h.Facts.Adoption
	}
	if a.olds[h.Name] == nil {
		return actual.Adoption{}
	}
	own := oldOf(a.olds[h.Name])
	own.InPlace = a.inPlace(h)
	own.Version = a.Observer.Roster.Views[h.Name].Version
	for _, l := range a.Observer.Roster.Members { // the flag counts only at the first start
		if a.isMember(h, l) && len(a.Observer.Roster.Members) > 1 && !slices.Contains(l.PeerURLs, own.PeerURL) {
			own.PeerURL = l.PeerURLs[0]
		}
	}
	return own
}

// withOld returns the hosts on which an etcd was found.
func (a oldCluster) withOld() []*engine.Host {
	return a.Only(func(h *engine.Host) bool { return a.olds[h.Name] != nil })
}

// isMember reports whether an entry of the member list is that of a host. After a restore by hand
// it can have any peer URL.
func (a oldCluster) isMember(h *engine.Host, l planning.Listed) bool {
	if slices.Contains(l.PeerURLs, h.Want.Member.PeerURL) {
		return true
	}
	old := a.olds[h.Name]
	return !a.inPlace(h) && (a.Observer.Roster.Views[h.Name].MemberID == l.ID || slices.Contains(l.PeerURLs, h.Facts.Adoption.PeerURL) ||
		old != nil && slices.Contains(l.PeerURLs, old.PeerURL()))
}

// The parts of Adoption behind its exported methods.
type (
	// oldCluster knows the old members, and asks them.
	oldCluster struct{ *Adoption }
	// examination finds what stands against the adoption or its undo.
	examination struct{ *Adoption }
	// transfer hands the data from the old members to the new ones, or back.
	transfer struct{ *Adoption }
)

func (a *Adoption) oldCluster() oldCluster   { return oldCluster{a} }
func (a *Adoption) examination() examination { return examination{a} }
func (a *Adoption) transfer() transfer       { return transfer{a} }
