package oldetcd

import (
	"maps"
	"regexp"
	"strings"

	"muster/provision/inventory"
	"muster/provision/inventory/serverflag"
)

// idle matches flags that mean nothing to a server of today, or only while a cluster is created.
var idle = regexp.MustCompile(`^(proxy(-.*)?|discovery-.*|debug|log-package-levels|logger|log-output|unsupported-arch)$`)

// Carried are the flags that go on to the new members. Left are those that are dropped, with their
// reason. Flags that follow from other fields of the inventory are in neither.
func (e *Etcd) Carried() (carried, left map[string]string) {
	carried, left = map[string]string{}, map[string]string{}
	for name, value := range e.Flags {
		if reason := e.whyLeft(name, value); reason != "" {
			left[name] = reason
		} else if inventory.FieldOfFlag(name) == "" {
			carried[name] = value
		}
	}
	for _, p := range serverflag.Contradictions(carried) {
		delete(carried, p.Flag)
		left[p.Flag] = "musterd refuses it: " + p.Text
	}
	return carried, left
}

var logStreams = regexp.MustCompile(`^((default|stderr|stdout|systemd/journal),?)+$`)

func (e *Etcd) whyLeft(name, value string) string {
	switch problem, refused := serverflag.Check(name, value); {
	case name == "wal-dir":
		return "the log moves from " + value + " into the data directory"
	case strings.HasSuffix(name, "-crl-file"):
		return "muster installs no revocation list, so revoked certificates are accepted until muster certs rotate-ca"
	case inventory.FieldOfFlag(name) != "":
	case idle.MatchString(name):
		return "it has no effect any more"
	case name == "experimental-enable-v2v3":
		return "musterd keeps v2 keys apart from v3 keys"
	case name == "log-outputs" && !logStreams.MatchString(value), strings.Contains(name, "log-rotation"):
		return "the member writes no log file; muster logs prints its journal"
	case strings.HasPrefix(name, "peer-cert-allowed-"):
		return "each member gets a certificate with its own name, and musterd accepts only those of members"
	case strings.HasPrefix(name, "client-cert-allowed-"):
		return "muster's own client has no such name, so every client certificate of the CA is accepted"
	case refused && strings.HasPrefix(problem.Text, "is not a flag"):
		return "musterd has no such setting"
	case refused:
		return "musterd refuses it: " + problem.Text
	case strings.HasSuffix(name, "-file"):
		return "the member uses the certificates that muster installs"
	case name == "listen-client-http-urls" && strings.Contains(value, "http:"):
		return "HTTP is served at the client URL, with TLS"
	case name == "auth-token" && strings.Contains(value, "-key=") && e.Installer != Kubeadm:
		return "it names key files of the old account; the members issue simple tokens, and clients log in again"
	}
	return ""
}

// Shared are the flags that all have with the same value, and for each of them
// what it has beyond that.
func Shared(each []map[string]string) (shared map[string]string, own []map[string]string) {
	shared = maps.Clone(each[0])
	for _, flags := range each[1:] {
		maps.DeleteFunc(shared, func(name, value string) bool {
			other, ok := flags[name]
			return !ok || other != value
		})
	}
	own = make([]map[string]string, len(each))
	for i, flags := range each {
		own[i] = maps.Clone(flags)
		maps.DeleteFunc(own[i], func(name, _ string) bool {
			_, ok := shared[name]
			return ok
		})
	}
	return shared, own
}
