package converge

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"

	"github.com/coreos/go-semver/semver"

	"muster/pki"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/preflight"
	"muster/provision/remote"
)

// checkTLSFlags refuses server.flags with which the members could not use the certificates of the cluster.
func (s *Servers) checkTLSFlags() error {
	found := &preflight.Error{}
	for _, h := range s.Hosts {
		limits := limitsOf(h.Server.Flags, s.desired.etcds[h.Name])
		conflicts, err := s.desired.Bundle.Conflicts(s.desired.certificateSpec(), h.Name, limits)
		if err != nil {
			return engine.Local(err)
		}
		for _, c := range conflicts {
			flag, fix := flagOfLimit(c.Limit, s.Hosts)
			found.Add(h.Name, fmt.Sprintf("TLS would fail with %s under server.flags: %s", flag, c.Reason), fix)
		}
		if len(conflicts) > 0 || len(limits.CipherSuites) == 0 {
			continue
		}
		// TLS 1.3 has suites of its own, so the cluster works.
		older := pki.Limits{CipherSuites: limits.CipherSuites, MaxVersion: tls.VersionTLS12}
		conflicts, _ = s.desired.Bundle.Conflicts(s.desired.certificateSpec(), h.Name, older) // the first call had no error
		conflicts = slices.DeleteFunc(conflicts, func(c pki.Conflict) bool { return c.Limit != pki.LimitCipherSuites })
		if len(conflicts) > 0 {
			flag, fix := flagOfLimit(pki.LimitCipherSuites, s.Hosts)
			h.Warn(fmt.Sprintf("with %s under server.flags, only clients with TLS 1.3 can connect: %s; %s", flag, conflicts[0].Reason, fix))
		}
	}
	return found.OrNil()
}

// limitsOf takes the version of an etcd, or nil for musterd.
func limitsOf(flags map[string]string, etcd *semver.Version) pki.Limits {
	list := func(flag string) []string {
		return strings.FieldsFunc(flags[flag], func(r rune) bool { return r == ',' || r == ' ' })
	}
	limits := pki.Limits{
		PeerCNs: list("peer-cert-allowed-cn"), PeerNames: list("peer-cert-allowed-hostname"), ClientNames: list("client-cert-allowed-hostname"),
	}
	names := list("cipher-suites")
	for _, suite := range append(tls.CipherSuites(), tls.InsecureCipherSuites()...) {
		if slices.Contains(names, suite.Name) || slices.Contains(names, strings.TrimSuffix(suite.Name, "_SHA256")) { // the old names of ChaCha20
			limits.CipherSuites = append(limits.CipherSuites, suite.ID)
		}
	}
	// etcd has TLS 1.3 since 3.4.25 and 3.5.8.
	lacksTLS13 := etcd != nil && (etcd.Minor == 4 && etcd.Patch < 25 || etcd.Minor == 5 && etcd.Patch < 8)
	if flags["tls-max-version"] == "TLS1.2" || lacksTLS13 {
		limits.MaxVersion = tls.VersionTLS12
	}
	return limits
}

func flagOfLimit(limit pki.Limit, hosts []*engine.Host) (flag, fix string) {
	switch limit {
	case pki.LimitCipherSuites:
		return "cipher-suites", "add a suite with that kind of key in its name, or set pki.keyAlgorithm to match the suites"
	case pki.LimitMaxVersion:
		return "tls-max-version", "remove the flag and use a server with TLS 1.3, or set another pki.keyAlgorithm"
	case pki.LimitPeerCNs:
		return "peer-cert-allowed-cn", "remove the flag, or list the name of each member: " + strings.Join(engine.Names(hosts), ",")
	case pki.LimitPeerNames:
		return "peer-cert-allowed-hostname", "remove the flag, or add one of its names to pki.extraSANs"
	default:
		return "client-cert-allowed-hostname", "remove the flag; muster's own client needs access, and users and roles can limit the others"
	}
}

// checkRevocationLists refuses a list that a host lacks, because its member would not start. muster installs none.
func (s *Servers) checkRevocationLists(ctx context.Context) error {
	found := &preflight.Error{}
	for _, h := range s.Hosts {
		for _, flag := range []string{"client-crl-file", "peer-crl-file"} {
			file := h.Server.Flags[flag]
			if file == "" {
				continue
			}
			result, err := h.Remote.Run(ctx, remote.Command{Label: "look for " + file, Script: `[ -f "$1" ] || echo missing`, Args: []string{file}})
			if err != nil {
				return engine.OnHost(h.Name, err)
			}
			if result.Stdout != "" {
				found.Add(h.Name, fmt.Sprintf("%s under server.flags names %s, which does not exist", flag, file),
					"copy the revocation list to each host, and let the user "+h.Want.Account.User+" read it")
			}
		}
	}
	return found.OrNil()
}
