package desired

import (
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"muster/pki"
	"muster/provision/inventory"
	"muster/templates"
)

// Where things are on a host of the external topology. A Kubernetes reset
// deletes /var/lib/etcd and /etc/kubernetes/pki: nothing of ours is there.
const (
	root    = "root"
	account = "muster"

	configDir = "/etc/muster"
	unitDir   = "/etc/systemd/system"

	server = "musterd"
	client = "musterctl"
)

// places is what a host of the external topology has for a cluster's instance.
type places struct {
	config, pki    string // directories
	unit, account  string
	server, client string // names of programs
	paths          Paths
	system         System
	isOnly         bool // the machine carries no other cluster, as far as names go
}

func placesOf(instance string) places {
	config := suffixed(configDir, instance)
	return places{
		config: config, pki: path.Join(config, "pki"),
		unit: suffixed(server, instance) + ".service", account: suffixed(account, instance),
		server: suffixed(server, instance), client: suffixed(client, instance),
		paths: pathsOf(instance), isOnly: instance == "",
	}
}

// links are the names that people know the client by.
func (p places) links(binDir string) []Link {
	if !p.isOnly {
		return nil
	}
	return clientLinks(binDir)
}

const (
	programMode fs.FileMode = 0o755
	publicMode  fs.FileMode = 0o644
	// serverKeyMode lets the server read its key and not replace it.
	serverKeyMode fs.FileMode = 0o640
	rootKeyMode   fs.FileMode = 0o600
)

// Known is what does not follow from the inventory.
type Known struct {
	// Bootstraps are those of hosts, by name, that have another one than
	// Founding.
	Bootstraps map[string]Bootstrap
	// Images are the names of the container images of a stacked cluster's hosts,
	// by name: they follow from the programs for the host's architecture.
	Images map[string]string
	// NoReadyz has the hosts whose image has an etcd without /readyz and /livez.
	NoReadyz map[string]bool
	// ExperimentalFlags says of a host whether its image has an etcd before 3.6. Without an entry, its installed
	// manifest in Manifests decides.
	ExperimentalFlags map[string]bool
	Manifests         map[string]string
	// Systems are those of the hosts, by name.
	Systems map[string]System
	// Adopted says that another installer has created the cluster.
	Adopted bool
	// NoTokenSuffix is for musterd 0.11.0, which refuses a data directory that has the token without its suffix.
	NoTokenSuffix bool
}

// Bootstrap is what a member is told about its cluster for the time when it
// has no data. Afterwards it means nothing to the server, as in etcd, and a
// host keeps what it was once given: a member that joins changes no other.
type Bootstrap struct {
	// InitialCluster lists NAME=PEER-URL with commas between.
	InitialCluster string
	// State is "new" for a founding member and "existing" for one that joins.
	State string
	// TokenSuffix follows the token of a founding member, so that no two clusters have one ID. See report.SplitToken.
	TokenSuffix string
}

// Founding is the Bootstrap of a cluster that the whole inventory founds.
func Founding(cluster *inventory.Cluster) Bootstrap {
	members := make([]string, 0, len(cluster.Hosts))
	for _, m := range cluster.Hosts {
		members = append(members, m.Name+"="+m.PeerURL())
	}
	return Bootstrap{InitialCluster: strings.Join(members, ","), State: "new"}
}

// For returns what each host of the cluster should have, in the order of the
// inventory. The bundle must hold the certificates that Certificates asks
// for.
func For(cluster *inventory.Cluster, bundle pki.Bundle, known Known) ([]Host, error) {
	hosts := make([]Host, 0, len(cluster.Hosts))
	for _, h := range cluster.Hosts {
		h = withCompaction(h, known.Adopted)
		bootstrap, ok := known.Bootstraps[h.Name]
		if !ok {
			bootstrap = Founding(cluster)
		}
		if known.NoTokenSuffix {
			bootstrap.TokenSuffix = ""
		}
		pairs, ok := bundle.Hosts[h.Name]
		if !ok {
			return nil, fmt.Errorf("determine the configuration of %s: it has no certificates", h.Name)
		}
		var want Host
		var err error
		if cluster.Topology == inventory.Stacked {
			want, err = stackedFor(cluster, h, bundle, pairs, bootstrap, known)
		} else {
			want, err = externalFor(cluster, h, bundle, pairs, bootstrap, known)
		}
		if err != nil {
			return nil, fmt.Errorf("determine the configuration of %s: %w", h.Name, err)
		}
		hosts = append(hosts, withSender(cluster, want))
	}
	return hosts, nil
}

// PKIDir is where the hosts of a cluster have their certificates.
func PKIDir(cluster *inventory.Cluster) string {
	if cluster.Topology == inventory.Stacked {
		return stackedPKI
	}
	return placesOf(cluster.Instance).pki
}

// Certificates says which certificates the cluster needs.
func Certificates(cluster *inventory.Cluster) pki.Spec {
	spec := pki.Spec{
		Algorithm:    pki.Algorithm(cluster.PKI.KeyAlgorithm),
		CALifetime:   cluster.PKI.CALifetime.Duration(),
		LeafLifetime: cluster.PKI.LeafLifetime.Duration(),
		External:     cluster.PKI.External,
		Recipients:   cluster.PKI.Recipients,

		RenewedOnHosts: cluster.Topology == inventory.Stacked,
	}
	for _, h := range cluster.Hosts {
		host := pki.Host{Name: h.Name, SANs: append([]string{h.InternalAddress, h.Address}, cluster.PKI.ExtraSANs...)}
		if h.ClientAddress != "" {
			host.SANs = append(host.SANs, h.ClientAddress)
		}
		onlyForSSH := h.Address != h.InternalAddress && h.Address != h.ClientAddress
		if onlyForSSH && !slices.Contains(cluster.PKI.ExtraSANs, h.Address) {
			host.Optional = []string{h.Address}
		}
		spec.Hosts = append(spec.Hosts, host)
	}
	return spec
}

func externalFor(
	cluster *inventory.Cluster, h inventory.Host, bundle pki.Bundle, pairs pki.HostPairs, bootstrap Bootstrap, known Known,
) (Host, error) {
	at, system := placesOf(cluster.Instance), known.Systems[h.Name]
	at.system = system
	programs := at.programs(h)
	unit, err := templates.MusterdUnit{
		Cluster:     cluster.Name,
		Binary:      path.Join(programs.Dir, at.server),
		User:        at.account,
		Group:       at.account,
		Config:      at.config,
		Environment: at.paths.Environment,
		DataDir:     h.Server.DataDir,
		Guard:       pathsOf(cluster.Instance).Guard,
		Args:        arguments(cluster, h, bootstrap, at.pki),
		Variables:   archiveVariables(cluster),
		Writes:      archiveDirectories(cluster),
		Resources:   resourcesOf(h),
	}.Render()
	if err != nil {
		return Host{}, err
	}
	backup, err := backupFor(cluster, h, at)
	if err != nil {
		return Host{}, err
	}
	unitPath := path.Join(unitDir, at.unit)
	files := append(certificateFiles(at, bundle, pairs), archiveFiles(cluster, at.pki, at.account)...)
	files = append(files, File{
		Path: unitPath, Mode: publicMode, Owner: root, Group: root, Content: system.supported(unit),
	})
	return Host{
		Name:     h.Name,
		Paths:    at.paths,
		System:   system,
		Programs: programs,
		Account:  Account{User: at.account, Group: at.account, Home: h.Server.DataDir, Shell: "/usr/sbin/nologin"},
		Directories: append([]Directory{
			{Path: at.config, Mode: 0o755, Owner: root, Group: root},
			{Path: at.pki, Mode: 0o750, Owner: root, Group: at.account},
			{Path: h.Server.DataDir, Mode: 0o700, Owner: at.account, Group: at.account, Data: true},
		}, programs.directories()...),
		Binaries: []Binary{
			{Program: server, Source: h.Server.Binary, Path: path.Join(programs.Dir, at.server), Mode: programMode, Owner: root, Group: root},
			{Program: client, Path: path.Join(programs.Dir, at.client), Mode: programMode, Owner: root, Group: root},
		},
		Links: at.links(programs.Dir),
		Files: files,
		Units: []Unit{{
			Name: at.unit, Path: unitPath, Enabled: true, Flags: shownFlags(cluster, h),
			RestartOn: append([]string{path.Join(programs.Dir, at.server)}, serverFiles(cluster, files)...),
		}},
		Backup: backup,
		Member: memberOf(h),
	}, nil
}

func memberOf(h inventory.Host) Member {
	return Member{
		Name: h.Name, PeerURL: h.PeerURL(), ClientURL: h.ClientURL(),
		MetricsURL: h.MetricsURL(), DataDir: h.Server.DataDir,
	}
}

func resourcesOf(h inventory.Host) templates.Resources {
	requests, limits := h.Server.Resources.Requests, h.Server.Resources.Limits
	return templates.Resources{
		RequestedCPU: requests.MilliCPU(), RequestedMemory: requests.Bytes(), CPULimit: limits.MilliCPU(), MemoryLimit: limits.Bytes(),
	}
}

// clientLinks are the names that people know the client by.
func clientLinks(binDir string) []Link {
	return []Link{
		{Path: path.Join(binDir, "etcdctl"), Target: client},
		{Path: path.Join(binDir, "etcdutl"), Target: client},
	}
}

func certificateFiles(at places, bundle pki.Bundle, pairs pki.HostPairs) []File {
	files := []File{{Path: path.Join(at.pki, "ca.crt"), Mode: publicMode, Owner: root, Group: root, Content: bundle.CA}}
	files = append(files, pairFiles(path.Join(at.pki, "server"), pairs.Server, serverKeyMode, at.account)...)
	files = append(files, pairFiles(path.Join(at.pki, "peer"), pairs.Peer, serverKeyMode, at.account)...)
	return append(files, pairFiles(path.Join(at.pki, healthcheck), bundle.HealthcheckClient, rootKeyMode, root)...)
}

// pairFiles are a certificate and its key, named without their endings.
func pairFiles(name string, pair pki.Pair, keyMode fs.FileMode, keyGroup string) []File {
	return []File{
		{Path: name + ".crt", Mode: publicMode, Owner: root, Group: root, Content: pair.Cert},
		{Path: name + ".key", Mode: keyMode, Owner: root, Group: keyGroup, Content: pair.Key, Secret: true},
	}
}

// healthcheck is the pair an operator on the host uses; the server does not.
const healthcheck = "healthcheck-client"

// serverFiles are the paths of those files that the server reads.
func serverFiles(cluster *inventory.Cluster, files []File) []string {
	var paths []string
	for _, f := range files {
		name := path.Base(f.Path)
		ofSender := cluster.SendsSnapshots() && (name == archiveKeys || name == archiveCA)
		if !strings.HasPrefix(name, healthcheck) && !ofSender {
			paths = append(paths, f.Path)
		}
	}
	return paths
}

// arguments returns the server's command line. What muster decides comes
// first, in the order of etcd's documentation; the inventory's own flags
// follow by name.
func arguments(cluster *inventory.Cluster, h inventory.Host, bootstrap Bootstrap, pkiDir string) []templates.Argument {
	args := ownArguments(h, pkiDir, []templates.Argument{
		{Flag: "initial-cluster", Value: bootstrap.InitialCluster},
		{Flag: "initial-cluster-token", Value: cluster.Token + bootstrap.TokenSuffix},
		{Flag: "initial-cluster-state", Value: bootstrap.State},
	})
	return slices.Concat(args, archiveArguments(cluster, pkiDir), flagArguments(h.Server.Flags))
}

// ownArguments are those that muster decides. The founding ones are told apart,
// for not everybody says all of them.
func ownArguments(h inventory.Host, pkiDir string, founding []templates.Argument) []templates.Argument {
	in := func(file string) string { return path.Join(pkiDir, file) }
	return slices.Concat([]templates.Argument{
		{Flag: "name", Value: h.Name},
		{Flag: "data-dir", Value: h.Server.DataDir},
		{Flag: "listen-client-urls", Value: strings.Join(h.ClientListenURLs(), ",")},
		{Flag: "advertise-client-urls", Value: h.ClientURL()},
		{Flag: "listen-peer-urls", Value: h.PeerListenURL()},
		{Flag: "initial-advertise-peer-urls", Value: h.PeerURL()},
	}, founding, []templates.Argument{
		{Flag: "cert-file", Value: in("server.crt")},
		{Flag: "key-file", Value: in("server.key")},
		{Flag: "client-cert-auth"},
		{Flag: "trusted-ca-file", Value: in("ca.crt")},
		{Flag: "peer-cert-file", Value: in("peer.crt")},
		{Flag: "peer-key-file", Value: in("peer.key")},
		{Flag: "peer-client-cert-auth"},
		{Flag: "peer-trusted-ca-file", Value: in("ca.crt")},
		{Flag: "listen-metrics-urls", Value: strings.Join(h.MetricsListenURLs(), ",")},
	})
}

// flagArguments are flags by name.
func flagArguments(flags map[string]string) []templates.Argument {
	var args []templates.Argument
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		args = append(args, templates.Argument{Flag: name, Value: flags[name], Joined: true})
	}
	return args
}
