package rotation

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"muster/pki"
	"muster/pki/pemfile"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/kube"
	"muster/provision/plan"
)

// spec returns the certificates to have.
func (r *Rotation) spec() (pki.Spec, error) {
	spec := desired.Certificates(r.Cluster)
	if !r.KeepNames || spec.External { // only the inventory can tell whether another CA has signed the right names
		return spec, nil
	}
	in, err := r.pki.Inspect(spec)
	if err != nil {
		return spec, err
	}
	for i, h := range spec.Hosts {
		at := slices.IndexFunc(in.Certificates, func(c pki.Certificate) bool { return c.Role == pki.Server && c.Host == h.Name })
		if names := in.Certificates[at].SANs; len(names) > 0 {
			spec.Hosts[i].SANs = names
		}
	}
	return spec, nil
}

// isDue reports whether a renewal has work to do, on the workstation or on a host whose facts were read. It
// changes nothing. What it cannot judge counts as work, so that the renewal explains it.
func (r *Rotation) isDue(ctx context.Context, selected func(path string, expires time.Time) bool) bool {
	spec, err := r.spec()
	if err != nil {
		return true
	}
	bundle, toMake, err := r.pki.Examine(spec)
	if err != nil || slices.ContainsFunc(toMake, r.isNeeded) {
		return true
	}
	in, err := r.pki.Inspect(spec)
	isSelected := func(c pki.Certificate) bool {
		return c.Role != pki.CA && c.Serial != "" && selected(strings.TrimSuffix(c.Path, ".crt"), c.NotAfter)
	}
	if err != nil || slices.ContainsFunc(in.Certificates, isSelected) || r.desired.Use(bundle) != nil {
		return true
	}
	// While members move, apply gives them other certificates than those of the workstation.
	return !slices.ContainsFunc(r.Hosts, moves) && r.lacksFiles(ctx)
}

// ofKubeadm selects the certificates of kubeadm on a machine together with the leaves of that host.
func (r *Rotation) ofKubeadm(selected func(path string, expires time.Time) bool) kube.Selection {
	return func(machine string, expires time.Time) bool {
		return !r.KubeadmHasRenewed && selected("hosts/"+machine+"/kubeadm", expires)
	}
}

// isNeeded leaves the first certificates of a new host to apply.
func (r *Rotation) isNeeded(c pki.Change) bool {
	return !slices.ContainsFunc(r.Hosts, func(h *engine.Host) bool {
		return strings.HasPrefix(c.Path, "hosts/"+h.Name+"/") && c.Reason == "missing" && !isInstalled(h)
	})
}

func isInstalled(h *engine.Host) bool { return h.Remote != nil && h.Facts.Record.CA != "" }

// installedAt returns the addresses in the unit of a host.
func installedAt(h *engine.Host) desired.Member {
	return planning.Addresses(h.Facts.Files[h.Unit().Path].Text, h.Want.Member)
}

// moves reports whether the inventory has an address for a member that is not applied yet.
func moves(h *engine.Host) bool {
	at := installedAt(h)
	return at.ClientURL != h.Want.Member.ClientURL || at.PeerURL != h.Want.Member.PeerURL
}

// lacksFiles finds what a renewal has left undone: it was killed, a host was away, or it was that of a sibling.
func (r *Rotation) lacksFiles(ctx context.Context) bool {
	isCertificate := func(c plan.Change) bool { return isCertificateFile(c.Name) }
	var lacks atomic.Bool
	_ = r.On(r.Only(isInstalled), func(h *engine.Host) error { // no call fails
		if slices.ContainsFunc(fileChanges(h), isCertificate) || errors.As(r.servesItsLeaves(ctx, h), new(*staleError)) {
			lacks.Store(true)
		}
		return nil
	})
	_ = r.On(r.APIServers, func(a *engine.Host) error {
		isAway := a.Controller() != nil && a.Controller().Remote == nil
		if !isAway && apiserver.Look(ctx, a) == nil && slices.ContainsFunc(apiserver.Plan(a), isCertificate) {
			lacks.Store(true)
		}
		return nil // status names a machine that cannot be read
	})
	return lacks.Load()
}

// checkAddresses refuses certificates that would lock out those who use the present address of a member.
func (r *Rotation) checkAddresses() error {
	for _, h := range r.Only(moves) {
		at, pairs := installedAt(h), r.desired.Bundle.Hosts[h.Name]
		for _, port := range []struct {
			url  string
			pair pki.Pair
		}{{at.ClientURL, pairs.Server}, {at.PeerURL, pairs.Peer}} {
			u, err := url.Parse(port.url)
			if cert := pemfile.Leaf(port.pair.Cert); err == nil && cert != nil && cert.VerifyHostname(u.Hostname()) != nil {
				lacks := fmt.Errorf("the new certificate of %s lacks %s, where its member still serves", h.Name, u.Hostname())
				return engine.Local(hint.Add(lacks, "run muster apply, which moves the member and installs the certificate"))
			}
		}
	}
	return nil
}
