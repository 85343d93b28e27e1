// Package inventory turns the operator's YAML into a typed, defaulted and
// validated Cluster. It reads no host and opens no connection: what it can
// know, it knows from the document, the environment it is handed and the
// files the document names.
package inventory

import (
	"cmp"
	"net"
	"net/netip"
	"net/url"
	"strconv"
)

// Defaults of a Cluster. The ports are the ones etcd and kubeadm use.
const (
	DefaultDataDir     = "/var/lib/muster"
	DefaultClientPort  = 2379
	DefaultPeerPort    = 2380
	DefaultMetricsPort = 2381
	DefaultSSHPort     = 22
	DefaultSSHUser     = "root"
)

// Defaults of a stacked Cluster, which are kubeadm's.
const (
	StackedDataDir = "/var/lib/etcd"
	// StackedToken is what etcd takes for --initial-cluster-token by itself.
	StackedToken = "etcd-cluster"
)

// Topology says where the cluster runs in relation to Kubernetes.
type Topology string

const (
	// External is a cluster of its own, run by systemd, that a
	// kube-apiserver reaches over the network.
	External Topology = "external"
	// Stacked is a member on every control-plane node, run by its kubelet as
	// a static pod.
	Stacked Topology = "stacked"
)

// KeyAlgorithm is the kind of private key made for the CA and the leaves.
// Only the kinds kubeadm can load are offered.
type KeyAlgorithm string

const (
	// ECDSAP256 is ECDSA on the curve P-256.
	ECDSAP256 KeyAlgorithm = "ecdsa-p256"
	// ECDSAP384 is ECDSA on the curve P-384.
	ECDSAP384 KeyAlgorithm = "ecdsa-p384"
	// RSA2048 is RSA with a modulus of 2048 bits.
	RSA2048 KeyAlgorithm = "rsa-2048"
	// RSA3072 is RSA with a modulus of 3072 bits.
	RSA3072 KeyAlgorithm = "rsa-3072"
	// RSA4096 is RSA with a modulus of 4096 bits.
	RSA4096 KeyAlgorithm = "rsa-4096"
	// MLDSA44 is the post-quantum ML-DSA-44.
	MLDSA44 KeyAlgorithm = "ml-dsa-44"
	// MLDSA65 is the post-quantum ML-DSA-65.
	MLDSA65 KeyAlgorithm = "ml-dsa-65"
	// MLDSA87 is the post-quantum ML-DSA-87.
	MLDSA87 KeyAlgorithm = "ml-dsa-87"
)

var keyAlgorithms = []KeyAlgorithm{ECDSAP256, ECDSAP384, RSA2048, RSA3072, RSA4096, MLDSA44, MLDSA65, MLDSA87}

// Cluster is the inventory of one cluster. Load fills in every default and
// merges the cluster-wide ssh and server settings into each host, so that
// readers need Hosts only. Hosts keeps the order of the document, and PKI.Dir
// is absolute.
type Cluster struct {
	// Name of the cluster, a DNS label. The default PKI directory and the
	// default token contain it.
	Name string `yaml:"cluster" json:"cluster"`
	// Topology is either external (systemd runs the members) or stacked (the kubelet
	// of each control-plane node runs a member as a static pod). Defaults to
	// external.
	Topology Topology `yaml:"topology,omitempty" json:"topology,omitempty"`
	// Token is the --initial-cluster-token: clusters with different tokens
	// never mix, even when their addresses overlap. Defaults to
	// etcd-cluster-NAME, and to etcd's own default for a stacked cluster.
	// A new cluster adds a random suffix to the default, and so has an ID of its own.
	Token string `yaml:"token,omitempty" json:"token,omitempty"`
	// Instance separates this cluster from other clusters on the same
	// machines: with the instance events, its unit is musterd-events.service
	// and its files are in /etc/muster-events. It is a DNS label, and must not
	// change later.
	Instance string `yaml:"instance,omitempty" json:"instance,omitempty"`
	// The machines of the cluster. Each one runs a voting member.
	Hosts []Host `yaml:"controllers" json:"controllers"`
	// SSH has the connection settings for all hosts.
	SSH SSH `yaml:"ssh,omitempty" json:"ssh,omitzero"`
	// Server has the server settings for all hosts.
	Server Server `yaml:"server,omitempty" json:"server,omitzero"`
	// Quota is the size of the data at which the cluster refuses writes, such
	// as 8GiB. The flag quota-backend-bytes under server.flags takes
	// precedence. Defaults to 2GiB, as in etcd.
	Quota string `yaml:"quota,omitempty" json:"quota,omitempty"`
	// LimitGrowth refuses, shortly before the quota, only the growth of the
	// resource that is filling it. It has no effect with server.binary.
	// Defaults to true.
	LimitGrowth *bool `yaml:"limitGrowth,omitempty" json:"limitGrowth,omitempty"`
	// CompressLog compresses the raft log, which saves disk writes. It has no
	// effect with server.binary. Defaults to true.
	CompressLog bool `yaml:"compressLog,omitempty" json:"compressLog"`
	// PKI says where the certificates are stored and how they are created.
	PKI PKI `yaml:"pki,omitempty" json:"pki,omitzero"`
	// Backup has the settings of the snapshots that every host saves, and of the backup off the hosts.
	Backup *Backup `yaml:"backup,omitempty" json:"backup,omitempty"`
	// Kubernetes says which kube-apiservers use the cluster, and for which
	// resources.
	Kubernetes *Kubernetes `yaml:"kubernetes,omitempty" json:"kubernetes,omitempty"`
	// Hooks are commands that run on the workstation before and after
	// operations, in this order. If a hook fails before an operation, the
	// operation stops.
	Hooks []Hook `yaml:"hooks,omitempty" json:"hooks,omitempty"`
	// Heal allows muster heal to repair the cluster without a person: it
	// replaces members whose data is damaged, renews certificates before
	// they expire, and defragments an etcd.
	Heal bool `yaml:"heal,omitempty" json:"heal,omitempty"`
	// IgnoreWarnings turns off reminders that do not apply to this cluster:
	// no-remote-backup, ca-key-copy, ca-key-missing, no-renewal, no-alerts,
	// no-kubernetes-keys, which also turns kubernetes.saveKeys off. With in-memory, muster also creates members whose data
	// or certificates a reboot deletes.
	IgnoreWarnings []string `yaml:"ignoreWarnings,omitempty" json:"ignoreWarnings,omitempty"`
	// Practice says that all hosts are simulated hosts on this machine, as in
	// the inventory of muster demo. Only they may share loopback addresses.
	Practice bool `yaml:"practice,omitempty" json:"practice,omitempty"`

	dir       string
	doc       *document // that it was read from
	siblings  []*Cluster
	selection *Selection
}

// Siblings are the clusters of other documents in the same file that have the
// same CA: together they are the stores of one Kubernetes.
func (c *Cluster) Siblings() []*Cluster { return c.siblings }

// SetsToken reports whether the inventory has a token of its own. Otherwise a new cluster gets a random suffix.
func (c *Cluster) SetsToken() bool { return c.doc != nil && c.doc.given("token") }

// Dir is the directory of the inventory, absolute.
func (c *Cluster) Dir() string { return c.dir }

// File is the name of the inventory as it was given to Load.
func (c *Cluster) File() string { return c.doc.file }

// Host is one controller.
type Host struct {
	// Name is the name of the member, a DNS name that is unique in the
	// cluster. Defaults to the name that the host has recorded, or else a free
	// controller-N.
	Name string `yaml:"name,omitempty" json:"name,omitempty"`
	// Address is the IP address or host name that the workstation connects to.
	Address string `yaml:"address" json:"address"`
	// InternalAddress is the IP address or host name that the members connect
	// to, and clients unless there is a clientAddress. Defaults to the address.
	InternalAddress string `yaml:"internalAddress,omitempty" json:"internalAddress,omitempty"`
	// ClientAddress is the IP address or host name that the kube-apiservers,
	// Prometheus and other clients connect to. Defaults to the internal address.
	ClientAddress string `yaml:"clientAddress,omitempty" json:"clientAddress,omitempty"`
	// Zone is the name of what can fail as a whole with this host, such as an
	// availability zone, a rack or a hypervisor. muster warns if the failure of
	// one zone costs the cluster its quorum.
	Zone string `yaml:"zone,omitempty" json:"zone,omitempty"`
	// SSH overrides the connection settings of the cluster.
	SSH SSH `yaml:"ssh,omitempty" json:"ssh,omitzero"`
	// Server overrides the server settings of the cluster.
	Server Server `yaml:"server,omitempty" json:"server,omitzero"`
}

// SSH says how to log in to one machine. Settings that are missing come from
// the user's ssh_config, or else from the defaults (port 22, user root).
type SSH struct {
	// Address is the machine to log in to. Only a bastion has one: a
	// controller has its own address.
	Address string `yaml:"address,omitempty" json:"address,omitempty"`
	// User is the user to log in as. muster uses sudo or doas if it is not
	// root.
	User string `yaml:"user,omitempty" json:"user,omitempty"`
	// Port is the SSH port, from 1 to 65535.
	Port int `yaml:"port,omitempty" json:"port,omitempty"`
	// IdentityFile is the path of a private key on the workstation. "~/" is
	// the home directory; other relative paths start at the directory of the
	// inventory. A bastion without its own is offered this key, too.
	IdentityFile string `yaml:"identityFile,omitempty" json:"identityFile,omitempty"`
	// HostKey pins the host key: its fingerprint as ssh-keygen -l prints it,
	// "SHA256:" and 43 characters of base64. It takes precedence over
	// known_hosts.
	HostKey string `yaml:"hostKey,omitempty" json:"hostKey,omitempty"`
	// Bastion is the machine to connect through.
	Bastion *SSH `yaml:"bastion,omitempty" json:"bastion,omitempty"`

	written string // the address of the machine, if the document has it in another spelling
}

// Destination returns the address of the machine as it is written, which the SSH configuration may need.
func (s SSH) Destination(address string) string {
	if canonical(s.written) == address {
		return s.written
	}
	return address
}

// Server has the settings of the key-value server on a host.
type Server struct {
	// DataDir is an absolute path on the host, used by nothing but the server.
	// Defaults to /var/lib/muster, and to kubeadm's /var/lib/etcd for a
	// stacked cluster.
	DataDir string `yaml:"dataDir,omitempty" json:"dataDir,omitempty"`
	// ClientPort is the port of the etcd API, from 1 to 65535. Defaults to
	// 2379.
	ClientPort int `yaml:"clientPort,omitempty" json:"clientPort,omitempty"`
	// PeerPort is the port for connections between members, from 1 to 65535.
	// Defaults to 2380.
	PeerPort int `yaml:"peerPort,omitempty" json:"peerPort,omitempty"`
	// MetricsPort is the port of /metrics and /health on 127.0.0.1, without
	// TLS, from 1 to 65535. Defaults to 2381.
	MetricsPort int `yaml:"metricsPort,omitempty" json:"metricsPort,omitempty"`
	// MetricsAddress is a further IP address of the host for that port, or
	// 0.0.0.0 for all. Everybody who reaches it can read the metrics.
	MetricsAddress string `yaml:"metricsAddress,omitempty" json:"metricsAddress,omitempty"`
	// Flags are further etcd flags, by name without dashes. Flags that muster
	// sets itself are not allowed, nor values that musterd refuses.
	Flags map[string]string `yaml:"flags,omitempty" json:"flags,omitempty"`
	// Binary is the path, on the workstation, of the server binary to
	// install. Defaults to the musterd that comes with muster.
	Binary string `yaml:"binary,omitempty" json:"binary,omitempty"`
	// ProgramDir is the directory of the binaries on the host. Defaults to
	// /usr/local/bin, or /opt/bin where that is read-only.
	ProgramDir string `yaml:"programDir,omitempty" json:"programDir,omitempty"`
	// Resources has the requests and limits of CPU and memory.
	Resources Resources `yaml:"resources,omitempty" json:"resources,omitzero"`
}

// PKI says where the certificates are stored on the workstation and how new
// ones are created.
type PKI struct {
	// Dir is the certificate directory on the workstation. Defaults to
	// CLUSTER-pki next to the inventory.
	Dir string `yaml:"dir,omitempty" json:"dir,omitempty"`
	// External says that your own CA signs the certificates: muster creates
	// certificate requests, checks the signed certificates and never has the
	// CA key.
	External bool `yaml:"external,omitempty" json:"external,omitempty"`
	// CALifetime is how long the CA certificate is valid. Defaults to 10
	// years.
	CALifetime Lifetime `yaml:"caLifetime,omitempty" json:"caLifetime,omitempty"`
	// LeafLifetime is how long the other certificates are valid, but never
	// longer than the CA certificate. Defaults to 1 year.
	LeafLifetime Lifetime `yaml:"leafLifetime,omitempty" json:"leafLifetime,omitempty"`
	// KeyAlgorithm is the type of new private keys. ML-DSA needs Kubernetes 1.38, and TLS 1.3 with ML-DSA in every
	// other client. Defaults to that of the present keys, or else ecdsa-p256.
	KeyAlgorithm KeyAlgorithm `yaml:"keyAlgorithm,omitempty" json:"keyAlgorithm,omitempty"`
	// ExtraSANs are IP addresses and DNS names to add to the server and peer
	// certificates of every host.
	ExtraSANs []string `yaml:"extraSANs,omitempty" json:"extraSANs,omitempty"`
	// Recipients are the public keys (age, ssh-ed25519 or ssh-rsa) for which
	// all private keys in the directory are encrypted, so that it can be
	// committed. Defaults to no encryption.
	Recipients []string `yaml:"recipients,omitempty" json:"recipients,omitempty"`
}

// ClientHost is the IP address or name at which clients reach the host's member.
func (h Host) ClientHost() string { return cmp.Or(h.ClientAddress, h.InternalAddress) }

// ClientURL is the URL the host's member advertises to clients.
func (h Host) ClientURL() string { return endpoint("https", h.ClientHost(), h.Server.ClientPort) }

// PeerURL is the URL the host's member advertises to its peers.
func (h Host) PeerURL() string { return endpoint("https", h.InternalAddress, h.Server.PeerPort) }

// ClientListenURLs are the URLs the host's member serves clients on: loopback
// for tools on the host itself, then the address for clients.
func (h Host) ClientListenURLs() []string {
	wide := endpoint("https", listenAddress(h.ClientHost()), h.Server.ClientPort)
	local := endpoint("https", "127.0.0.1", h.Server.ClientPort)
	if wide == local || listenAddress(h.ClientHost()) == anyAddress {
		return []string{wide}
	}
	return []string{local, wide}
}

// PeerListenURL is the URL the host's member serves its peers on.
func (h Host) PeerListenURL() string {
	return endpoint("https", listenAddress(h.InternalAddress), h.Server.PeerPort)
}

// MetricsURL is where the host's member serves metrics and health without TLS;
// only the host itself can reach it.
func (h Host) MetricsURL() string { return endpoint("http", "127.0.0.1", h.Server.MetricsPort) }

const anyAddress = "0.0.0.0"

// listenAddress is the address itself when that is an IP. A name cannot be
// listened on: the host may know itself by another address, so all are used.
func listenAddress(address string) string {
	if _, err := netip.ParseAddr(address); err != nil {
		return anyAddress
	}
	return address
}

func endpoint(scheme, host string, port int) string {
	u := url.URL{Scheme: scheme, Host: net.JoinHostPort(host, strconv.Itoa(port))}
	return u.String()
}
