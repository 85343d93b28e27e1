package collector

import (
	"slices"
	"strings"
	"time"

	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/inventory"
)

// The components of a control plane.
const (
	APIServer         = "kube-apiserver"
	ControllerManager = "kube-controller-manager"
	Scheduler         = "kube-scheduler"
)

// Component is a component that runs, or a static pod that waits for its next start.
type Component struct {
	Name string
	// PID is empty for a waiting pod, of which nothing else is known.
	PID     string
	Started time.Time
	// Pod reports that the kubelet starts it, and Unit names the systemd unit that does.
	Pod  bool
	Unit string
	// PodUID changes with the manifest. It is empty for a waiting pod.
	PodUID string
	// CA and Client are the files with which a kube-apiserver connects to the members.
	CA, Client ComponentFile
	// Missing is one of these files, or the key of Client, that no longer exists.
	Missing string
	// Serving is the certificate that a kube-apiserver shows to its clients.
	Serving ComponentFile

	args []string
	// place is set by ControlPlane.Read.
	place *place
}

// ComponentFile has the certificates in a file, in PEM format.
type ComponentFile struct {
	Path, Text string
	Changed    time.Time
}

// values returns the values of a flag, which can be repeated or have commas.
func (p Component) values(flag string) (all []string) {
	for _, a := range etcdconfig.Arguments(p.args) {
		if a.Name == flag && a.Value != "" {
			all = append(all, strings.Split(a.Value, ",")...)
		}
	}
	return all
}

// Flag returns the last value of a flag; empty if it is not set.
func (p Component) Flag(name string) string {
	if all := p.values(name); len(all) > 0 {
		return all[len(all)-1]
	}
	return ""
}

// Stale reports that the CA file has changed since a kube-apiserver read it, which it does only at its start.
func (p Component) Stale() bool { return p.CA.Changed.After(p.Started) }

// Supervised reports whether muster can have the process started again.
func (p Component) Supervised() bool { return p.Pod || p.Unit != "" }

// Continues reports whether the same unit or static pod has started p and an earlier process. A
// kube-apiserver may have a new manifest, and is then known by its address.
func (p Component) Continues(earlier Component) bool {
	switch {
	case p.Name != earlier.Name || p.Unit != earlier.Unit:
		return false
	case earlier.PID == "":
		return true
	case p.Pod != earlier.Pod || p.Name != APIServer && p.PodUID != earlier.PodUID:
		return false
	}
	return p.Flag("secure-port") == earlier.Flag("secure-port") && p.Flag("bind-address") == earlier.Flag("bind-address")
}

// ComponentEndpoints compares the stores in the flags of a kube-apiserver with the members of a cluster.
type ComponentEndpoints struct {
	// Members are the names of those that it uses, and Others the remaining addresses, as HOST:PORT.
	Members, Others []string
}

// Endpoints needs the name of the machine in the inventory, to understand loopback addresses.
func (p Component) Endpoints(cluster *inventory.Cluster, machine string) (e ComponentEndpoints) {
	for _, l := range p.storeLists() {
		if !l.IsFor(cluster) {
			continue
		}
		l.findMembers(Succession{Staying: cluster.Hosts}, machine)
		for _, s := range l.Have {
			if s.Role == OtherStore {
				e.Others = append(e.Others, s.Address())
			} else if !slices.Contains(e.Members, s.Member.Name) {
				e.Members = append(e.Members, s.Member.Name)
			}
		}
	}
	return e
}
