package adoption

import (
	"bytes"
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"muster/provision/internal/step/oldetcd"
	"muster/provision/inventory"
	"muster/provision/inventory/serverflag"
)

// Found is as provision.FoundEtcd.
type Found struct {
	Inventory inventory.Cluster
	Left      map[string]string
}

var notInName = regexp.MustCompile(`[^a-z0-9.-]+`)

// memberName returns the name of an old member in the spelling that an inventory allows.
func memberName(old *Old) string {
	return notInName.ReplaceAllString(strings.ToLower(old.Name()), "-")
}

// InventoryOf makes an inventory of what was found.
func InventoryOf(hosts *inventory.Cluster, a *Adoption, server string, topology inventory.Topology) *Found {
	f := &Found{Inventory: inventory.Cluster{Name: hosts.Name, Topology: topology, Practice: hosts.Practice}, Left: map[string]string{}}
	var flags []map[string]string
	named := map[string]int{}
	networks := separateNetworks(a)
	for _, h := range hosts.Hosts {
		old := a.Old(h.Name)
		carried, left := old.Carried()
		flags = append(flags, carried)
		maps.Copy(f.Left, left)
		named[memberName(old)]++
		one := inventory.Host{Address: h.Address, SSH: h.SSH, Server: inventory.Server{
			ClientPort: other(old.ClientPort(), inventory.DefaultClientPort),
			PeerPort:   other(old.PeerPort(), inventory.DefaultPeerPort),
		}}
		one.ClientAddress = networks[h.Name].ClientAddress
		if at := cmp.Or(networks[h.Name].InternalAddress, old.InternalAddress(h.Address)); at != h.Address {
			one.InternalAddress = at
		}
		port := cmp.Or(old.MetricsPort(), inventory.DefaultMetricsPort)
		for port == old.ClientPort() || port == old.PeerPort() {
			port++
		}
		one.Server.MetricsPort = other(port, inventory.DefaultMetricsPort)
		// Otherwise the new keys are like the old ones, which work with these suites.
		if suites := carried["cipher-suites"]; suites != "" && !strings.Contains(suites, "ECDSA") && old.leafAlgorithm() == "" {
			f.Inventory.PKI.KeyAlgorithm = inventory.RSA2048
		}
		one.Server.MetricsAddress, one.Server.DataDir = old.MetricsAddress(), newDataDir(old, server, topology)
		if allowed(inventory.Cluster{Server: inventory.Server{Resources: old.Resources}}) {
			one.Server.Resources = old.Resources
		}
		f.Inventory.Hosts = append(f.Inventory.Hosts, one)
	}
	shared, own := oldetcd.Shared(flags)
	if _, compacts := shared[serverflag.Compaction]; server != "" && !compacts { // its clients may read old revisions
		shared[serverflag.Compaction] = "0"
	}
	f.Inventory.Server.Binary, f.Inventory.Server.Flags = server, shared
	for i := range f.Inventory.Hosts {
		h := &f.Inventory.Hosts[i]
		name := memberName(a.Old(hosts.Hosts[i].Name))
		if named[name] == 1 && allowed(inventory.Cluster{Hosts: []inventory.Host{{Name: name, Address: "192.0.2.2"}}}) {
			h.Name = name
		}
		if len(own[i]) > 0 {
			h.Server.Flags = own[i]
		}
	}
	lift(f.Inventory.Hosts, func(h *inventory.Host) *string { return &h.Server.DataDir }, &f.Inventory.Server.DataDir)
	lift(f.Inventory.Hosts, func(h *inventory.Host) *inventory.Resources { return &h.Server.Resources }, &f.Inventory.Server.Resources)
	lift(f.Inventory.Hosts, func(h *inventory.Host) *string { return &h.SSH.User }, &f.Inventory.SSH.User)
	lift(f.Inventory.Hosts, func(h *inventory.Host) *string { return &h.SSH.IdentityFile }, &f.Inventory.SSH.IdentityFile)
	if f.Inventory.Hosts[0].Server.MetricsAddress == "0.0.0.0" { // also right for hosts that join later
		lift(f.Inventory.Hosts, func(h *inventory.Host) *string { return &h.Server.MetricsAddress }, &f.Inventory.Server.MetricsAddress)
	}
	describeClients(&f.Inventory, a)
	return f
}

// separateNetworks returns the two addresses of each host. It is empty unless all have two, because
// the peers of a host with one might not reach the others.
func separateNetworks(a *Adoption) map[string]inventory.Host {
	all := map[string]inventory.Host{}
	for _, h := range a.Hosts {
		peers, clients := oldetcd.Networks(a.Old(h.Name).Etcd, h.Facts.Network)
		if clients == "" {
			return nil
		}
		all[h.Name] = inventory.Host{InternalAddress: peers, ClientAddress: clients}
	}
	return all
}

// newDataDir returns a directory on the disk of the old data; empty for the default. A musterd
// under systemd cannot have the old directory itself.
func newDataDir(old *Old, server string, topology inventory.Topology) string {
	dir := old.DataDir()
	switch {
	case server != "":
		return dir
	case topology == inventory.Stacked:
	case old.Mount == "/" || strings.HasPrefix(inventory.DefaultDataDir, old.Mount+"/"):
		return ""
	case old.Mount == dir:
		dir += "/muster"
	default:
		dir += "-muster"
	}
	if dir == inventory.StackedDataDir || !allowed(inventory.Cluster{Server: inventory.Server{DataDir: dir}}) {
		return ""
	}
	return dir
}

// describeClients adds the names under which clients know the members, and the kube-apiservers whose
// client certificate kubeadm no longer renews.
func describeClients(c *inventory.Cluster, a *Adoption) {
	var apiservers []inventory.APIServer
	for _, h := range a.Hosts {
		old := a.Old(h.Name)
		for _, name := range old.ExtraSANs(c.Hosts) {
			if !slices.Contains(c.PKI.ExtraSANs, name) && allowed(inventory.Cluster{PKI: inventory.PKI{ExtraSANs: []string{name}}}) {
				c.PKI.ExtraSANs = append(c.PKI.ExtraSANs, name)
			}
		}
		if old.Installer == oldetcd.Kubeadm && old.ControlPlane && c.Topology != inventory.Stacked {
			apiservers = append(apiservers, inventory.APIServer{Address: h.Address})
		}
	}
	// An entry names a controller only if that has the SSH port of the cluster.
	port := c.Hosts[0].SSH.Port
	if len(apiservers) > 0 && !slices.ContainsFunc(c.Hosts, func(h inventory.Host) bool { return h.SSH.Port != port }) {
		c.SSH.Port = port
		c.Kubernetes = &inventory.Kubernetes{APIServers: apiservers}
	}
}

// allowed reports whether an inventory may have some settings. The takeover warns of the others.
func allowed(settings inventory.Cluster) bool {
	settings.Name, settings.Hosts = "any", append(settings.Hosts, inventory.Host{Name: "example.invalid", Address: "192.0.2.1"})
	text, err := yaml.Marshal(settings)
	if err == nil {
		_, _, err = inventory.Load("muster.yaml", bytes.NewReader(text))
	}
	return err == nil
}

// other is a port that is not the default, or 0.
func other(port, usual int) int {
	if port == usual {
		return 0
	}
	return port
}

// lift moves what all hosts have in common to the top.
func lift[T comparable](hosts []inventory.Host, field func(*inventory.Host) *T, top *T) {
	first := *field(&hosts[0])
	if slices.ContainsFunc(hosts, func(h inventory.Host) bool { return *field(&h) != first }) {
		return
	}
	*top = first
	for i := range hosts {
		*field(&hosts[i]) = *new(T)
	}
}
