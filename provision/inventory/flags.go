package inventory

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"muster/provision/inventory/serverflag"
)

var flagShape = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

// FieldOfFlag returns the field, or the fact, that decides a flag which muster
// sets by itself, and "" for any other flag.
func FieldOfFlag(flag string) string {
	switch flag {
	case "name":
		return "the name of the controller"
	case "data-dir", "wal-dir":
		return "server.dataDir"
	case "listen-client-urls", "advertise-client-urls":
		return "clientAddress or internalAddress, and server.clientPort"
	case "listen-peer-urls", "initial-advertise-peer-urls":
		return "internalAddress and server.peerPort"
	case "listen-metrics-urls":
		return "server.metricsAddress and server.metricsPort"
	case "initial-cluster", "initial-cluster-state":
		return "the list of controllers"
	case "initial-cluster-token":
		return "token"
	case "cert-file", "key-file", "client-cert-auth", "trusted-ca-file",
		"peer-cert-file", "peer-key-file", "peer-client-cert-auth", "peer-trusted-ca-file",
		"auto-tls", "peer-auto-tls":
		return "pki"
	case "backup-to", "backup-endpoint", "backup-credentials", "backup-every", "backup-keep", "backup-recipient",
		"backup-keep-daily", "backup-keep-monthly",
		"backup-ca", "backup-region", "backup-addressing", "backup-proxy":
		return "backup"
	case "config-file", "version", "check-start", "force-new-cluster", "restore-snapshot", "restore-id", "restore-replaces",
		"discovery", "discovery-srv", "discovery-token", "discovery-endpoints":
		return "muster"
	}
	return ""
}

func (d *document) checkFlag(field, name, value string) {
	if text, hint := flagFault(name, value); text != "" {
		d.problem(field, text, hint)
	}
}

// flagFault returns what keeps a flag out of an inventory, whatever the server is.
func flagFault(name, value string) (text, hint string) {
	switch owner := FieldOfFlag(name); {
	case isPassword(name):
		return "an inventory must not contain a password", "remove it"
	case strings.HasPrefix(name, "-"):
		return "starts with a dash", "write only the name: " + strings.TrimLeft(name, "-")
	case !flagShape.MatchString(name):
		return "is not a flag name", "write lowercase letters, digits and hyphens, such as heartbeat-interval"
	case owner == "muster":
		return "is set by muster", "remove it"
	case owner != "":
		return "is set by muster", "remove it; muster sets it from " + owner
	case strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' }):
		return "contains a character that is not allowed on a command line", "write printable ASCII on one line"
	}
	return "", ""
}

// checkMusterd reports flags that musterd refuses, each where it is written.
func (d *document) checkMusterd(hosts []Host) {
	reported := map[Problem]bool{}
	for i, h := range hosts {
		if h.Server.Binary != "" { // another server may have other flags
			continue
		}
		for _, p := range musterdProblems(h.Server.Flags) {
			field := join(join(element("controllers", i), "server.flags"), p.Flag)
			if d.fields[field] == nil {
				field = join("server.flags", p.Flag)
			}
			if found := d.note(field, p.Text, p.Hint); !d.bad[field] && !reported[found] {
				reported[found] = true
				d.problems = append(d.problems, found)
			}
		}
	}
}

func musterdProblems(flags map[string]string) []serverflag.Problem {
	var problems []serverflag.Problem
	valid := maps.Clone(flags)
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		if text, _ := flagFault(name, flags[name]); text != "" {
			delete(valid, name) // reported before
		} else if p, bad := serverflag.Check(name, flags[name]); bad {
			delete(valid, name)
			problems = append(problems, p)
		}
	}
	return append(problems, serverflag.Contradictions(valid)...)
}

// checkLogFiles reports log files that the server cannot write. Its unit allows writes only
// to the data directory.
func (d *document) checkLogFiles(hosts []Host) {
	for i, h := range hosts {
		field := join(element("controllers", i), "server.flags.log-outputs")
		if d.fields[field] == nil {
			field = "server.flags.log-outputs"
		}
		for output := range strings.SplitSeq(h.Server.Flags["log-outputs"], ",") {
			if slices.Contains([]string{"", "default", "stderr", "stdout", "systemd/journal"}, output) || strings.HasPrefix(output, h.Server.DataDir+"/") {
				continue
			}
			d.problem(field, fmt.Sprintf("the server cannot write %q", printable(output)), "remove the flag: the log is in the journal, which muster logs prints")
			return
		}
	}
}

// checkRevocationLists reports a list that the server could not open. muster does not install it.
func (d *document) checkRevocationLists(c *Cluster) {
	const inPod = "/etc/kubernetes/pki/etcd/"
	for _, flag := range []string{"client-crl-file", "peer-crl-file"} {
		for place, s := range c.servers() {
			field := join(join(place, "flags"), flag)
			switch file := path.Clean(s.Flags[flag]); {
			case !d.given(field) || s.Flags[flag] == "":
			case c.Topology == Stacked && !strings.HasPrefix(file, inPod):
				d.problem(field, fmt.Sprintf("the pod cannot read %q", printable(file)), "keep the list in "+inPod+" on each host")
			case !path.IsAbs(file) || hiddenFromUnit.MatchString(file):
				d.problem(field, fmt.Sprintf("the server cannot read %q", printable(file)), "write the absolute path of a file below /etc on the hosts")
			}
		}
	}
}

// hiddenFromUnit matches the paths that ProtectHome and PrivateTmp hide.
var hiddenFromUnit = regexp.MustCompile(`^/(home|root|run/user|tmp|var/tmp)/`)
