package provision

import (
	"context"
	"strings"
	"time"

	"muster/pki"
	"muster/provision/apiserver"
	"muster/provision/converge"
	"muster/provision/desired"
	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
)

func noteRenewalRun(cluster *inventory.Cluster, o Options) {
	workstation.NoteInLedger(cluster, o.withDefaults().Log, func(e *workstation.Ledger) { e.RenewalRun = time.Now().UTC().Truncate(time.Second) })
}

// RenewalAdvice says how to keep the certificates of a cluster from expiring.
func RenewalAdvice(cluster *inventory.Cluster) string { return workstation.RenewalAdvice(cluster) }

// warnAfterRenewal tells a scheduled renewal what it cannot repair: a CA that ends or has no key, a lost Kubernetes, and
// the certificates of other clients. It comes after the hooks, which may have delivered those.
func warnAfterRenewal(cluster *inventory.Cluster, o Options, found diagnosis.Findings, begun time.Time) error {
	warn := func(text string) {
		o.withDefaults().Reporter.Report(engine.Event{Time: time.Now(), Kind: engine.Warning, Step: "certificates", Text: text})
	}
	store := Certificates(cluster, o)
	in, err := store.Inspect(desired.Certificates(cluster))
	if err != nil {
		return err
	}
	for _, c := range in.Certificates {
		if c.Role == pki.CA && len(c.Problems) > 0 {
			warn(c.Path + ": " + strings.Join(c.Problems, "; "))
		}
	}
	copies, err := store.Copies(begun) // one that has become due since then is left to the next run
	found = found.With(diagnosis.CAKeyMissing, diagnosis.ClientExpires, diagnosis.KubernetesLost)
	for _, f := range append(found, diagnosis.OfCopies(copies, begun)...) {
		warn(f.What + "; " + f.Remedy)
	}
	return err
}

// presentNewCertificate connects from each stacked node with the certificate of its kube-apiserver. That one keeps
// its connections, so the members would go on reporting its former certificate.
func presentNewCertificate(ctx context.Context, s *converge.State) {
	if s.Cluster.Topology != inventory.Stacked {
		return
	}
	_ = s.On(s.Hosts, func(h *engine.Host) error {
		_, _ = apiserver.Reach(ctx, h, s.Hosts, s.Bundle) // a member that is not reached has no such connection
		return nil
	})
}
