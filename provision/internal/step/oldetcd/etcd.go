package oldetcd

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"muster/provision/hint"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/templates"
)

// Installer is the program that installed an etcd.
type Installer string

// The installers that are known.
const (
	Kubeadm   Installer = "kubeadm"
	Etcdadm   Installer = "etcdadm"
	Kubespray Installer = "kubespray"
	// Other is a person, a package, or any other program.
	Other Installer = "other"
)

// Where they leave things. The two that use systemd give the unit the same
// name; they differ in the file of its environment.
const (
	ManifestPath  = "/etc/kubernetes/manifests/etcd.yaml"
	UnitName      = "etcd.service"
	UnitPath      = "/etc/systemd/system/" + UnitName
	etcdadmEnv    = "/etc/etcd/etcd.env"
	kubesprayEnv  = "/etc/etcd.env"
	defaultData   = "/var/lib/etcd"
	defaultClient = 2379
	defaultPeer   = 2380
)

// Etcd is an etcd that somebody else installed on a host.
type Etcd struct {
	Installer Installer `json:"installer"`
	// Source is the file that says how it is started.
	Source string `json:"source"`
	// Flags are etcd's, by name without dashes, whether they were given as
	// flags or in the environment.
	Flags map[string]string `json:"flags"`
	// Program is the path of etcd on the host; empty when a container has it.
	Program string `json:"program,omitempty"`
	// Active says that systemd runs the unit, or that the kubelet has the
	// manifest.
	Active bool `json:"active"`
}

// ErrNothing is returned for a host without an etcd.
var ErrNothing = errors.New("no etcd runs on this host")

// Files are the files of a host that Read wants, by path.
func Files() []string { return []string{ManifestPath, UnitPath, etcdadmEnv, kubesprayEnv} }

// Read finds a member that has no process to ask in the content of Files; what is missing there
// does not exist. Active is systemd's ActiveState of UnitName.
func Read(files map[string]string, active string) (*Etcd, error) {
	manifest, static := files[ManifestPath]
	unit, hasUnit := files[UnitPath]
	runs := active == "active" || active == "activating"
	switch {
	case static && hasUnit && runs:
		return nil, hint.Add(fmt.Errorf("%s and %s both run an etcd on this host", ManifestPath, UnitName), "stop the one that is not a member of the cluster and move its file away")
	case static:
		return readManifest(manifest)
	case !hasUnit:
		return nil, ErrNothing
	}
	e := &Etcd{Source: UnitPath, Active: runs}
	command, settings, err := templates.ReadUnit(unit)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", UnitPath, err)
	}
	for _, s := range settings {
		if s.Name == "Service/EnvironmentFile" {
			e.Source = strings.TrimPrefix(s.Value, "-")
		}
	}
	if e.Installer = InstallerOf(e.Source); e.Installer == Other {
		return nil, hint.Add(fmt.Errorf("%s was not written by kubeadm, etcdadm or kubespray: it reads its environment neither from %s nor from %s", UnitPath, etcdadmEnv, kubesprayEnv), "start it, so that muster can read the settings of its process")
	}
	text, ok := files[e.Source]
	if !ok {
		return nil, fmt.Errorf("%s reads %s, which does not exist", UnitPath, e.Source)
	}
	e.Flags = etcdconfig.Of(command, variablesIn(text))
	if len(command) > 0 {
		e.Program = command[0]
	}
	return e, e.check()
}

func readManifest(text string) (*Etcd, error) {
	pod, err := etcdconfig.OfManifest(text)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", ManifestPath, err)
	}
	pod.Flags.MapPaths(pod.OnHost)
	e := &Etcd{Installer: Kubeadm, Source: ManifestPath, Active: true, Flags: pod.Flags}
	return e, e.check()
}

// variablesIn reads an EnvironmentFile.
func variablesIn(text string) (variables []string) {
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		variables = append(variables, name+"="+strings.Trim(value, `"'`))
	}
	return variables
}

// InstallerOf returns the installer that a unit shows, by its text.
func InstallerOf(unit string) Installer {
	switch {
	case strings.Contains(unit, etcdadmEnv):
		return Etcdadm
	case strings.Contains(unit, kubesprayEnv):
		return Kubespray
	}
	return Other
}

// check refuses files that do not say where the member is.
func (e *Etcd) check() error {
	for _, flag := range []string{"advertise-client-urls", "initial-advertise-peer-urls"} {
		first, _, _ := strings.Cut(e.Flags[flag], ",")
		u, err := url.Parse(first)
		switch {
		case first == "":
			return fmt.Errorf("%s does not set %s, which muster needs to find the member", e.Source, flag)
		case err != nil || u.Hostname() == "":
			return fmt.Errorf("%s sets %s to %q, which is not a URL", e.Source, flag, first)
		}
	}
	return nil
}

// Name is the member's.
func (e *Etcd) Name() string {
	if n := e.Flags["name"]; n != "" {
		return n
	}
	return "default"
}

// DataDir is where the member's data is, on the host.
func (e *Etcd) DataDir() string {
	if d := e.Flags["data-dir"]; d != "" {
		return path.Clean(d)
	}
	return defaultData
}

// ClientURL is the first that the member advertises to clients, with TLS if it has one.
func (e *Etcd) ClientURL() string {
	urls := strings.Split(e.Flags["advertise-client-urls"], ",")
	return urls[max(0, slices.IndexFunc(urls, func(u string) bool { return strings.HasPrefix(u, "https:") }))]
}

// PeerURL is the first that the member advertises to its peers.
func (e *Etcd) PeerURL() string {
	first, _, _ := strings.Cut(e.Flags["initial-advertise-peer-urls"], ",")
	return first
}

// Address is what the members reach the host at.
func (e *Etcd) Address() string { return hostOf(e.PeerURL()) }

// ClientPort is the one of ClientURL.
func (e *Etcd) ClientPort() int { return portOf(e.ClientURL(), defaultClient) }

// PeerPort is the one of PeerURL.
func (e *Etcd) PeerPort() int { return portOf(e.PeerURL(), defaultPeer) }

// MetricsPort is the one of listen-metrics-urls, 0 when there is none.
func (e *Etcd) MetricsPort() int {
	first, _, _ := strings.Cut(e.Flags["listen-metrics-urls"], ",")
	return portOf(first, 0)
}

// URLs returns the elements of a flag with a list of URLs.
func (e *Etcd) URLs(flag string) []string {
	return strings.FieldsFunc(e.Flags[flag], func(r rune) bool { return r == ',' || r == ' ' })
}

// MetricsAddress returns the IP address on which other hosts reach MetricsPort without TLS; empty
// if there is none.
func (e *Etcd) MetricsAddress() string {
	for _, u := range e.URLs("listen-metrics-urls") {
		if ip := net.ParseIP(hostOf(u)); ip != nil && !ip.IsLoopback() && strings.HasPrefix(u, "http:") && portOf(u, 0) == e.MetricsPort() {
			return ip.String()
		}
	}
	return ""
}

func hostOf(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

func portOf(text string, otherwise int) int {
	u, err := url.Parse(text)
	if err != nil {
		return otherwise
	}
	_, port, err := net.SplitHostPort(u.Host)
	if err != nil {
		return otherwise
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return otherwise
	}
	return n
}

// CA is the path of the certificate that the member trusts clients by, PeerCA
// the one for its peers.
func (e *Etcd) CA() string { return e.Flags["trusted-ca-file"] }

// PeerCA is the path of the certificate that the member trusts its peers by.
func (e *Etcd) PeerCA() string {
	if ca := e.Flags["peer-trusted-ca-file"]; ca != "" {
		return ca
	}
	return e.CA()
}

// CAKeys are the paths where the key of CA may be: beside it, by the names that
// the installers use.
func (e *Etcd) CAKeys() []string {
	dir, stem := path.Dir(e.CA()), strings.TrimSuffix(e.CA(), path.Ext(e.CA()))
	return []string{path.Join(dir, "ca.key"), path.Join(dir, "ca-key.pem"), stem + ".key", stem + "-key.pem"}
}

// Pair is a certificate and its key, on the host.
type Pair struct{ Cert, Key string }

// Clients are the pairs that may identify a client to the member, the best one
// first; the last is the member's own.
func (e *Etcd) Clients() []Pair {
	dir := path.Dir(e.CA())
	pairs := []Pair{
		{path.Join(dir, "healthcheck-client.crt"), path.Join(dir, "healthcheck-client.key")},
		{path.Join(dir, "etcdctl-etcd-client.crt"), path.Join(dir, "etcdctl-etcd-client.key")},
	}
	cert := e.Flags["cert-file"]
	if node, ok := strings.CutPrefix(path.Base(cert), "member-"); ok {
		node = strings.TrimSuffix(node, ".pem")
		pairs = append(pairs, Pair{path.Join(dir, "admin-"+node+".pem"), path.Join(dir, "admin-"+node+"-key.pem")})
	}
	return append(pairs, Pair{cert, e.Flags["key-file"]})
}
