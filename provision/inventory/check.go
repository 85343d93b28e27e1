package inventory

import (
	"debug/elf"
	"fmt"
	"iter"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Limits of what is accepted; see the field they belong to.
const (
	minLifetime     = Lifetime(time.Hour)
	maxCALifetime   = 30 * year
	maxLeafLifetime = 10 * year
	maxTokenLength  = 128
	manyVoters      = 7 // etcd's advice: more makes every write slower
)

// check records every problem of a decoded and defaulted cluster.
func (d *document) check(c *Cluster) {
	d.checkName("cluster", c.Name, true)
	d.checkTopology(c.Topology)
	d.checkToken(c.Token)
	d.checkInstance(c)
	d.checkClusterSSH(c.SSH)
	d.checkServer("server", c.Server)
	d.checkQuota(c)
	d.checkMetricsAddresses(c)
	d.checkPKI(c.PKI)
	d.checkRecipients(c.PKI.Recipients)
	if d.checkFiles {
		d.checkPKIFiles(c.PKI)
	}
	d.checkBackup(c)
	d.checkHooks(c.Hooks)
	d.checkIgnored(c.IgnoreWarnings)
	if c.Practice {
		d.allowLoopback = true
		d.checkSimulated(c.Hosts)
	}
	d.checkHosts(c.Hosts)
	d.checkRevocationLists(c)
	if d.checkFlags {
		d.checkMusterd(c.Hosts)
		if c.Topology == External {
			d.checkLogFiles(c.Hosts)
		}
	}
	d.checkKubernetes(c)
}

var (
	dnsLabel   = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	tokenShape = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)
)

func (d *document) checkName(field, name string, required bool) {
	switch {
	case d.bad[field]:
	case name == "" && required:
		d.problem(field, "is missing", "write a short name, such as "+field+": prod")
	case d.given(field) && !dnsLabel.MatchString(name):
		d.problem(field, fmt.Sprintf("%q is not a name", printable(name)),
			"write at most 63 lowercase letters, digits and hyphens, with no hyphen at the start or end")
	}
}

// checkMachineName also accepts dots, as Kubernetes does in the name of a node.
func (d *document) checkMachineName(field, name string) {
	if len(name) > maxHostName || !hostName.MatchString(name) || strings.Contains(name, "_") {
		d.checkName(field, name, false)
	}
}

func (d *document) checkTopology(t Topology) {
	if !d.given("topology") {
		return
	}
	switch t {
	case External, Stacked:
	default:
		d.problem("topology", fmt.Sprintf("%q is not a topology", printable(string(t))), "write external, or stacked if the kubelet runs the members")
	}
}

func (d *document) checkInstance(c *Cluster) {
	d.checkName("instance", c.Instance, false)
	if d.given("instance") && c.Topology == Stacked {
		d.problem("instance", "a stacked cluster cannot have an instance: a machine has only one static pod named etcd", "remove the line, or write topology: external for this cluster")
	}
}

func (d *document) checkToken(token string) {
	if d.given("token") && (len(token) > maxTokenLength || !tokenShape.MatchString(token)) {
		d.problem("token", fmt.Sprintf("%q is not a token", printable(token)),
			fmt.Sprintf("write letters, digits, dots, hyphens and underscores, at most %d", maxTokenLength))
	}
}

func (d *document) checkPKI(p PKI) {
	caGood := d.checkLifetime("pki.caLifetime", p.CALifetime, maxCALifetime)
	leafGood := d.checkLifetime("pki.leafLifetime", p.LeafLifetime, maxLeafLifetime)
	if caGood && leafGood && p.LeafLifetime > p.CALifetime {
		field := "pki.leafLifetime"
		if !d.given(field) {
			field = "pki.caLifetime"
		}
		d.problem(field, fmt.Sprintf("a leafLifetime of %s is longer than the caLifetime of %s", p.LeafLifetime, p.CALifetime),
			"write a leafLifetime that is not longer than the caLifetime")
	}
	if field := "pki.keyAlgorithm"; d.given(field) && !slices.Contains(keyAlgorithms, p.KeyAlgorithm) {
		d.problem(field, fmt.Sprintf("%q is not supported by every Kubernetes component", printable(string(p.KeyAlgorithm))),
			"write one of "+strings.Trim(fmt.Sprint(keyAlgorithms), "[]")+", or remove the line to keep the present algorithm")
	}
	for i, san := range p.ExtraSANs {
		field := element("pki.extraSANs", i)
		if !d.given(field) {
			continue
		}
		if fault := addressFault(strings.TrimPrefix(san, "*.")); fault != nil {
			d.problem(field, fmt.Sprintf("%q %s", withoutUser(san), fault.text), "write an IP address or a DNS name")
		}
	}
}

func (d *document) checkLifetime(field string, l, longest Lifetime) bool {
	switch {
	case d.bad[field]:
		return false
	case l < minLifetime && d.given(field):
		d.problem(field, fmt.Sprintf("%s is too short", l), fmt.Sprintf("write %s or more, such as 365d", minLifetime))
		return false
	case l > longest:
		d.problem(field, fmt.Sprintf("%s is too long: a leaked key would stay valid for all that time", l),
			fmt.Sprintf("write %s or less", longest))
		return false
	}
	return true
}

func (d *document) checkServer(field string, s Server) {
	d.checkProgramDir(join(field, "programDir"), s)
	d.checkResources(join(field, "resources"), s.Resources)
	ports := []struct {
		name string
		port int
	}{{"clientPort", s.ClientPort}, {"peerPort", s.PeerPort}, {"metricsPort", s.MetricsPort}}
	users := map[int]string{}
	for _, p := range ports {
		f := join(field, p.name)
		if d.bad[f] {
			continue
		}
		d.checkPort(f, p.port)
		if other, taken := users[p.port]; taken && (d.given(f) || d.given(join(field, other))) {
			d.problem(f, fmt.Sprintf("%d is already the %s", p.port, other), "write a different port")
		}
		users[p.port] = p.name
	}
	if f := join(field, "dataDir"); d.given(f) {
		d.checkDataDir(f, s.DataDir, DefaultDataDir)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Flags)) {
		if f := join(join(field, "flags"), printable(name)); d.given(f) {
			d.checkFlag(f, name, s.Flags[name])
		}
	}
	if f := join(field, "binary"); d.given(f) {
		if fault := regularFileFault(s.Binary); fault == missingFile && d.optionalServer {
			return
		} else if fault != "" {
			d.problem(f, fmt.Sprintf("%s %s", printablePath(s.Binary), fault), "write the path of a server binary for Linux")
		} else if fault := programFault(s.Binary); d.checkFiles && fault != "" {
			d.problem(f, fmt.Sprintf("%s %s", printablePath(s.Binary), fault), "write the path of a server binary for Linux on amd64 or arm64")
		}
	}
}

// programFault returns what keeps a file from running on any supported host.
func programFault(path string) string {
	program, err := elf.Open(path)
	if err != nil {
		return "is not a binary for Linux"
	}
	defer program.Close() //nolint:errcheck // it was only read
	if m := program.Machine; m != elf.EM_X86_64 && m != elf.EM_AARCH64 {
		return "is a binary for " + strings.ToLower(strings.TrimPrefix(m.String(), "EM_"))
	}
	return ""
}

func (d *document) checkPort(field string, port int) {
	if d.given(field) && (port < 1 || port > 65535) {
		d.problem(field, fmt.Sprintf("%d is not a port", port), "write a number from 1 to 65535")
	}
}

// sharedDirectories cannot be given to the server: they are the system's, are
// emptied at boot, or are hidden from it by the sandbox of its unit.
func sharedDirectories() []string {
	return []string{"/bin", "/boot", "/dev", "/etc", "/home", "/lib", "/lib64", "/proc", "/root", "/run", "/sbin", "/sys", "/tmp", "/usr", "/var/tmp", "/var/run"}
}

// pathShape leaves out what a shell, systemd or a URL would read as more than
// a letter.
var pathShape = regexp.MustCompile(`^[A-Za-z0-9/._-]+$`)

func (d *document) checkDataDir(field, dir, example string) {
	shared := slices.IndexFunc(sharedDirectories(), func(parent string) bool { return dir == parent || strings.HasPrefix(dir, parent+"/") })
	switch {
	case !path.IsAbs(dir):
		d.problem(field, fmt.Sprintf("%q is not an absolute path", printable(dir)), "write a path that starts with /, such as "+example)
	case !pathShape.MatchString(dir):
		d.problem(field, fmt.Sprintf("%q contains characters that are not allowed in a systemd unit", printable(dir)), "write only letters, digits, dots, hyphens, underscores and slashes")
	case path.Clean(dir) != dir:
		d.problem(field, fmt.Sprintf("%q is not a normalized path", printable(dir)), "write "+path.Clean(dir))
	case slices.Contains([]string{"/", "/var", "/var/lib", "/opt", "/srv", "/mnt", "/media"}, dir):
		d.problem(field, fmt.Sprintf("%q is shared with other programs", dir), "write a separate directory, such as "+example)
	case shared >= 0:
		fix := "write a directory outside " + sharedDirectories()[shared] + ", such as " + example
		d.problem(field, fmt.Sprintf("%q is not suitable for persistent data", dir), fix)
	}
}

// servers returns the server settings of the cluster and of each host, with their fields.
func (c *Cluster) servers() iter.Seq2[string, Server] {
	return func(yield func(string, Server) bool) {
		more := yield("server", c.Server)
		for i := 0; more && i < len(c.Hosts); i++ {
			more = yield(join(element("controllers", i), "server"), c.Hosts[i].Server)
		}
	}
}
