// Package converge makes the hosts of a cluster what the inventory says. It surveys the hosts
// and the members, makes a plan, and carries out the changes of the plan and no others.
package converge

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-semver/semver"

	"muster/pki"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/etcdbinary"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/preflight"
	"muster/provision/internal/step/service"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// State is what an operation knows of a cluster.
type State struct {
	*engine.Run
	PKI      *pki.Store
	Programs install.Programs
	Members  *membership.Cluster
	// Replaces are the hosts whose members are dead and make room for new ones.
	Replaces []string
	// Bundle has the certificates of the workstation. Those that do not exist yet are empty.
	Bundle pki.Bundle
	// Roster is what the members said when they were last surveyed.
	Roster membership.Roster
	// Findings are the diagnosis of the cluster before it is surveyed; none for a new cluster.
	Findings diagnosis.Findings
	// Readings is the evidence that was read last; nil if there is none.
	Readings *collector.Result
	// Plan is what is to be done, once that is known.
	Plan *plan.Plan
	// OutdatedLists say how a person corrects the kube-apiservers that the run has left with other members.
	OutdatedLists []string
	// UnsavedKeys is why the run has gone on without saving the keys of Kubernetes that its plan lists.
	UnsavedKeys error
	// Copy says whether the cluster is a copy of another one.
	Copy Copy
	// ServerChange is set if the server of the inventory cannot use the data of the hosts.
	ServerChange *diagnosis.ServerChange
	// Accept asks the operator about a harm; nil accepts none. See Permit.
	Accept func(context.Context, *diagnosis.Refusal) (bool, error)
	// Review shows the harms that are known before a question; nil shows none. See Announce.
	Review func(known []*diagnosis.Refusal, complete bool, possible []diagnosis.Reason) error

	accepted   map[acceptance]bool
	foreseen   []*diagnosis.Refusal // the harms of the run
	pauses     []*diagnosis.Refusal // those of a plan that its confirmation accepts
	approved   *plan.Plan
	succession collector.Succession // the members that the plan takes away
	wrongData  map[string]uint64    // IDs of the members to replace whose data is wrong, by host
	toMake     []pki.Change         // certificates that do not exist yet
	interims   map[string]interim   // by host
	bootstraps map[string]desired.Bootstrap
	images     map[string]string // names of the container images, by host
	// etcds are the versions of the servers of the inventory, by host; nil for musterd.
	etcds map[string]*semver.Version
	// leftOut are the hosts that the run goes on without, and postponed those that its plan cannot bring up to date.
	leftOut, postponed engine.Errors
	unfit              *preflight.Error // the problems for which hosts were left out
	unreadCallers      engine.Errors    // the machines with a kube-apiserver among them
	// keepsRenewed leaves certificates as they are that kubeadm has renewed.
	keepsRenewed bool
	adopted      bool
	// noTokenSuffix is that of desired.Known.
	noTokenSuffix bool
}

// New prepares the hosts of a run. Until the certificates exist, their files have no content.
func New(r *engine.Run, store *pki.Store, programs install.Source, timeout time.Duration) (*State, error) {
	r.AddHosts()
	s := &State{
		Run: r, PKI: store, Programs: install.Programs{Source: programs},
		Members: &membership.Cluster{Run: r, Ready: service.Readiness{Timeout: timeout, Run: r}},
		Bundle:  pki.Bundle{Hosts: map[string]pki.HostPairs{}},
	}
	for _, h := range r.Cluster.Hosts {
		s.Bundle.Hosts[h.Name] = pki.HostPairs{}
	}
	for _, h := range r.Hosts {
		h.Adapt = func() error {
			return s.surveyor().updateWant([]*engine.Host{h}, map[string]bool{h.Name: !h.Unit().Guarded})
		}
	}
	return s, s.UpdateWant()
}

// SetBootstraps sets what the members are told about their cluster. Hosts that are not listed
// create it.
func (s *State) SetBootstraps(bootstraps map[string]desired.Bootstrap) error {
	s.bootstraps = bootstraps
	return s.UpdateWant()
}

// UpdateWant determines what each host should have.
func (s *State) UpdateWant() error {
	s.FindCopy()
	recorded := func(h *engine.Host) bool { return h.Facts.Adoption.Installer != "" } // a host that joins later has no record
	s.adopted = s.adopted || diagnosis.Verb(s.Operation) == diagnosis.Adopt || slices.ContainsFunc(s.Hosts, recorded)
	for _, a := range s.APIServers {
		a.Want = apiserver.Want(a, s.Bundle)
	}
	return s.surveyor().updateWant(slices.Concat(s.Hosts, s.Absent), s.surveyor().unguarded())
}

// updateWant reads the facts of no other hosts, which may be changing.
func (s surveyor) updateWant(hosts []*engine.Host, unguarded map[string]bool) error {
	known := desired.Known{Bootstraps: s.bootstraps, Images: s.images, Unguarded: unguarded, Systems: map[string]desired.System{}}
	known.Adopted, known.NoTokenSuffix = s.adopted, s.noTokenSuffix
	known.NoReadyz, known.ExperimentalFlags, known.Manifests = map[string]bool{}, map[string]bool{}, map[string]string{}
	for _, h := range hosts {
		known.Systems[h.Name] = h.Facts.System
		if version := s.etcds[h.Name]; version != nil {
			known.NoReadyz[h.Name] = !etcdbinary.HasReadyz(*version)
			known.ExperimentalFlags[h.Name] = version.Minor < 6
		} else if len(h.Want.Units) > 0 { // a command that only reads asks no program
			known.Manifests[h.Name] = h.Facts.Files[h.Unit().Path].Text
		}
	}
	want, err := desired.For(s.effective(hosts), s.Bundle, known)
	if err != nil {
		return err
	}
	for _, h := range hosts {
		h.Want = want[slices.IndexFunc(want, func(w desired.Host) bool { return w.Name == h.Name })]
		if h.Serving == (desired.Member{}) {
			h.Serving = h.Want.Member
		}
		if s.keepsRenewed && h.Unit().IsPod() {
			s.keepRenewed(h)
		}
	}
	return nil
}

// unguarded returns the hosts of an older release for which a replacement postpones the start
// guard: the new unit would restart members while the quorum depends on each of them.
func (s surveyor) unguarded() map[string]bool {
	if len(s.Replaces) == 0 {
		return nil
	}
	hosts := map[string]bool{}
	for _, h := range s.Hosts {
		if unit, exists := h.Facts.Files[h.Unit().Path]; exists && !slices.Contains(s.Replaces, h.Name) {
			hosts[h.Name] = !strings.Contains(unit.Text, h.Want.Paths.Guard)
		}
	}
	return hosts
}

// effective returns the inventory as it applies to some hosts now: with the directories that have
// their data, and without a backup place that belongs to another cluster.
func (s surveyor) effective(hosts []*engine.Host) *inventory.Cluster {
	cluster := *s.Cluster
	cluster.Hosts = slices.Clone(cluster.Hosts)
	for _, h := range hosts {
		if h.Move != nil {
			cluster.Hosts[slices.IndexFunc(cluster.Hosts, func(listed inventory.Host) bool { return listed.Name == h.Name })].Server.DataDir = h.Server.DataDir
		}
	}
	if s.BackupBelongsToOriginal() {
		backup := *cluster.Backup
		backup.To, backup.Credentials, backup.CA = "", "", ""
		cluster.Backup = &backup
	}
	return &cluster
}

// The parts of State behind its exported methods.
type (
	// surveyor finds out what the hosts and the members are, and whether the operation may begin.
	surveyor struct{ *State }
	// planner decides what changes.
	planner struct{ *State }
	// roller changes running members, one at a time.
	roller struct{ *State }
)

func (s *State) surveyor() surveyor { return surveyor{s} }
func (s *State) planner() planner   { return planner{s} }
func (s *State) roller() roller     { return roller{s} }
