package converge

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-semver/semver"

	"muster/pki"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/etcdbinary"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/membership"
	"muster/provision/inventory"
)

// Desired determines what each host should have, from the inventory and from what the run has found out.
type Desired struct {
	*engine.Run
	members *membership.Cluster
	copy    *Copy

	// Bundle has the certificates of the workstation. Those that do not exist yet are empty.
	Bundle pki.Bundle
	// AdoptedCA and AdoptedLeaf are as in pki.Spec.
	AdoptedCA, AdoptedLeaf pki.Algorithm

	bootstraps map[string]desired.Bootstrap
	images     map[string]string // names of the container images, by host
	// etcds are the versions of the servers of the inventory, by host; nil for musterd.
	etcds map[string]*semver.Version
	// keepsRenewed leaves certificates as they are that kubeadm has renewed.
	keepsRenewed bool
	adopted      bool
	// noTokenSuffix is that of desired.Known.
	noTokenSuffix bool
}

// SetBootstraps sets what the members are told about their cluster. Hosts that are not listed
// create it.
func (s *Desired) SetBootstraps(bootstraps map[string]desired.Bootstrap) error {
	s.bootstraps = bootstraps
	return s.Update()
}

// Update determines what each host should have.
func (s *Desired) Update() error {
	s.copy.Find()
	recorded := func(h *engine.Host) bool { return h.Facts.Adoption.Installer != "" } // a host that joins later has no record
	s.adopted = s.adopted || diagnosis.Verb(s.Operation) == diagnosis.Adopt || slices.ContainsFunc(s.Hosts, recorded)
	for _, a := range s.APIServers {
		a.Want = apiserver.Want(a, s.Bundle)
	}
	return s.update(slices.Concat(s.Hosts, s.Absent))
}

// update reads the facts of no other hosts, which may be changing.
func (s *Desired) update(hosts []*engine.Host) error {
	known := desired.Known{Bootstraps: s.bootstraps, Images: s.images, Systems: map[string]desired.System{}}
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

// effective returns the inventory as it applies to some hosts now: with the directories that have
// their data, and without a backup place that belongs to another cluster.
func (s *Desired) effective(hosts []*engine.Host) *inventory.Cluster {
	cluster := *s.Cluster
	cluster.Hosts = slices.Clone(cluster.Hosts)
	for _, h := range hosts {
		if h.Move != nil {
			cluster.Hosts[slices.IndexFunc(cluster.Hosts,
				func(listed inventory.Host) bool { return listed.Name == h.Name })].Server.DataDir = h.Server.DataDir
		}
	}
	if s.copy.BackupBelongsToOriginal() {
		backup := *cluster.Backup
		backup.To, backup.Credentials, backup.CA = "", "", ""
		cluster.Backup = &backup
	}
	return &cluster
}

// Use makes a bundle the one that the hosts should have and that the members are asked with.
func (s *Desired) Use(bundle pki.Bundle) error {
	s.Identify(bundle)
	return s.Update()
}

// Identify is Use without a change of what the hosts should have.
func (s *Desired) Identify(bundle pki.Bundle) {
	s.Bundle = bundle
	s.members.CA, s.members.Client = bundle.CA, bundle.HealthcheckClient
}

// Created reports certificates that were created on the workstation, and uses the bundle.
func (s *Desired) Created(bundle pki.Bundle, made []pki.Change) error {
	for _, m := range made {
		s.Changed("certificates/created", fmt.Sprintf("created %s (%s)", m.Path, m.Reason))
	}
	return s.Use(bundle)
}

// certificateSpec returns the certificates that the operation needs. A replacement postpones
// their renewal: that would restart members while the quorum depends on each of them.
func (s *Desired) certificateSpec() pki.Spec {
	spec := desired.Certificates(s.Cluster)
	spec.PostponeRenewal = len(s.Replaces) > 0
	spec.AdoptedCA, spec.AdoptedLeaf = s.AdoptedCA, s.AdoptedLeaf
	return spec
}

// keepRenewed keeps the certificates that kubeadm has renewed: it has the CA key of a cluster that
// it created, and uses it with a configuration that has etcd.local.
func (s *Desired) keepRenewed(h *engine.Host) {
	spec := desired.Certificates(s.Cluster)
	kept := map[string]bool{}
	for _, f := range h.Want.Files {
		stem, isCert := strings.CutSuffix(f.Path, ".crt")
		have := h.Facts.Files[f.Path].Text
		if isCert && have != "" && s.Bundle.Succeeds(spec, h.Name, path.Base(stem), []byte(have), time.Now()) {
			kept[f.Path], kept[stem+".key"] = true, true
		}
	}
	for i := range h.Want.Files {
		h.Want.Files[i].Kept = h.Want.Files[i].Kept || kept[h.Want.Files[i].Path]
	}
}
