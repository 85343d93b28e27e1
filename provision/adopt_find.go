package provision

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/adoption"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/internal/step/preflight"
	"muster/provision/inventory"
	"muster/provision/inventory/serverflag"
)

// FoundEtcd is an etcd that somebody else has installed, as an inventory.
type FoundEtcd struct {
	// Inventory is that of the hosts it is on, without defaults.
	Inventory inventory.Cluster
	// Left are the flags that do not go on, with their reason.
	Left map[string]string
}

// SetQuota gives all members a quota in bytes, in place of that of the old etcd.
func (f *FoundEtcd) SetQuota(bytes int64) {
	f.Inventory.Quota = serverflag.QuotaText(bytes)
	delete(f.Inventory.Server.Flags, serverflag.QuotaFlag)
	for _, h := range f.Inventory.Hosts {
		delete(h.Server.Flags, serverflag.QuotaFlag)
	}
}

// FindEtcd looks for an etcd on the hosts of a cluster, of which only how they
// are reached is used, and reads. With a server the inventory leaves the cluster
// as etcd, run by that program with the data where it is; without, it moves it to
// musterd. Without a topology an etcd of kubeadm's stays in its static pods.
// The error of a look that began is a *Failure.
func FindEtcd(ctx context.Context, hosts *inventory.Cluster, o Options, server string, topology inventory.Topology) (*FoundEtcd, error) {
	o = o.withDefaults()
	s, err := begin("adopt", hosts, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	a := &adoption.Adoption{State: s}
	missing := engine.Once("find", func(context.Context) error {
		problems, err := preflight.Examiner{Run: s.Run, Store: s.PKI}.Examine(s.Hosts, preflight.Privilege, preflight.AsRoot(func(e *preflight.Exam) error {
			if a.Old(e.Name) == nil {
				e.Problem(oldetcd.ErrNothing.Error(), "start it, as root or with a unit of the system, and name only hosts on which etcd is installed")
			}
			return nil
		}))
		if err != nil {
			return err
		}
		return problems.OrNil()
	})
	// The facts have the addresses of the host.
	if err := s.Do(ctx, engine.EachHost("connect", engine.Connect), engine.EachHost("look", a.Look), missing,
		engine.EachHost("facts", converge.ReadFactsWithoutBinaries)); err != nil {
		return nil, shared.WithJournals(ctx, s.Run, err)
	}
	byOthers := func(h inventory.Host) bool { return a.Old(h.Name).Installer != oldetcd.Kubeadm }
	if topology == "" && !slices.ContainsFunc(hosts.Hosts, byOthers) {
		topology = inventory.Stacked
	}
	f := describe(hosts, a, server, topology)
	describeClients(&f.Inventory, a)
	return f, nil
}

var notInName = regexp.MustCompile(`[^a-z0-9.-]+`)

// memberName returns the name of an old member in the spelling that an inventory allows.
func memberName(old *adoption.Old) string {
	return notInName.ReplaceAllString(strings.ToLower(old.Name()), "-")
}

// describe makes an inventory of what was found.
func describe(hosts *inventory.Cluster, a *adoption.Adoption, server string, topology inventory.Topology) *FoundEtcd {
	f := &FoundEtcd{Inventory: inventory.Cluster{Name: hosts.Name, Topology: topology, Practice: hosts.Practice}, Left: map[string]string{}}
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
		if suites := carried["cipher-suites"]; suites != "" && !strings.Contains(suites, "ECDSA") {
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
		if name := memberName(a.Old(hosts.Hosts[i].Name)); named[name] == 1 && allowed(inventory.Cluster{Hosts: []inventory.Host{{Name: name, Address: "192.0.2.2"}}}) {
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
	return f
}

// separateNetworks returns the two addresses of each host. It is empty unless all have two, because
// the peers of a host with one might not reach the others.
func separateNetworks(a *adoption.Adoption) map[string]inventory.Host {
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
func newDataDir(old *adoption.Old, server string, topology inventory.Topology) string {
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
func describeClients(c *inventory.Cluster, a *adoption.Adoption) {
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

// CheckAdoption says what Adopt would do, or why it would not. It only reads.
func CheckAdoption(ctx context.Context, cluster *inventory.Cluster, o Options) (*adoption.Takeover, error) {
	return CheckAdoptionWith(ctx, cluster, o, AdoptOptions{})
}

// CheckAdoptionWith is CheckAdoption for the options that Adopt will get.
func CheckAdoptionWith(ctx context.Context, cluster *inventory.Cluster, o Options, how AdoptOptions) (*adoption.Takeover, error) {
	a := how.adoption()
	if err := inspectOld(ctx, cluster, o, a, engine.Once("examine", a.Examine), engine.Once("plan", a.PlanKubeadm(false))); err != nil {
		return nil, err
	}
	t := a.Describe()
	return &t, nil
}

// RehearseAdoption makes the checks of Adopt, and moves a copy of the data to a musterd on the
// workstation. It changes no host, and deletes the copy. caKey is as in AdoptOptions.
func RehearseAdoption(ctx context.Context, cluster *inventory.Cluster, o Options, caKey []byte) (*adoption.Rehearsal, error) {
	return RehearseAdoptionWith(ctx, cluster, o, AdoptOptions{CAKey: caKey})
}

// RehearseAdoptionWith is RehearseAdoption for the options that Adopt will get.
func RehearseAdoptionWith(ctx context.Context, cluster *inventory.Cluster, o Options, how AdoptOptions) (result *adoption.Rehearsal, err error) {
	a := how.adoption()
	err = inspectOld(ctx, cluster, o, a,
		engine.Once("check/adoption", a.CheckRehearsal),
		engine.Once("examine", a.Preflight),
		engine.Once("plan", a.PlanKubeadm(false)),
		engine.Once("rehearsal", func(ctx context.Context) (err error) {
			result, err = a.RehearseLocally(ctx)
			return err
		}),
	)
	return result, err
}

// inspectOld looks at the hosts of an adoption without a lock, and takes further steps that only read.
func inspectOld(ctx context.Context, cluster *inventory.Cluster, o Options, a *adoption.Adoption, steps ...engine.Step) (err error) {
	o = o.withDefaults()
	if a.State, err = begin("adopt", cluster, o); err != nil {
		return err
	}
	defer finish(a.State, o)
	err = a.Do(ctx, append([]engine.Step{
		engine.EachHost("connect", engine.Connect),
		engine.EachHost("facts", converge.ReadFacts),
		engine.EachHost("look", a.Look),
		engine.Once("survey", a.Survey),
	}, steps...)...)
	if wrong, ok := errors.AsType[*preflight.Error](err); ok {
		return wrong
	}
	if err != nil {
		return shared.WithJournals(ctx, a.Run, err)
	}
	return nil
}
