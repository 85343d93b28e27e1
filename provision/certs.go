package provision

import (
	"context"
	"fmt"
	"strings"
	"time"

	"muster/pki"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/operation/rotation"
	"muster/provision/inventory"
)

// Renewal says which leaves are renewed. The zero value means those that
// have less than a third of their lifetime left or do not fit any more; these
// are included in any case.
type Renewal struct {
	// All leaves the client certificates that siblings share to the one without kubernetes.resources.
	All bool
	// Within includes those that expire within that time from now.
	Within time.Duration
	// Host narrows All and Within down to the leaves of one host.
	Host string
}

// dueIn lets only one of several siblings renew the leaves that they share. A later one would replace them
// again, and could not install them on the machines of the first.
func (w Renewal) dueIn(cluster *inventory.Cluster) func(path string, expires time.Time) bool {
	follows := rotation.MainSibling(cluster) != nil
	return func(path string, expires time.Time) bool {
		if w.Host != "" && !strings.HasPrefix(path, "hosts/"+w.Host+"/") {
			return false
		}
		return w.All && (!follows || strings.HasPrefix(path, "hosts/")) || time.Until(expires) < w.Within
	}
}

// CertificateReport is the outcome of an operation on certificates.
type CertificateReport struct {
	Changes int
	Elapsed time.Duration
	// Phase is where the replacement of the CA has come to; pki.Settled when
	// none is under way.
	Phase  pki.Phase
	Status Status
	// Remaining are the problems that status still reports: after a renewal, and with Options.AskKubernetes after a rotation has ended.
	Remaining []Finding
}

// RotateCA replaces the CA without a pause, in phases: every member learns to
// trust a new CA beside the old one; it signs every leaf again; every
// member stops trusting the old one. The cluster is verified before and after each.
// It stops after the phase given, for what else has to be told of the new CA,
// and goes on from wherever an earlier run has stopped or was killed. With a CA
// that has expired there is no cluster to verify until it has new certificates.
//
// It is for a cluster without siblings: a CA of several is replaced in all of
// them together, see RotateSharedCA.
func RotateCA(ctx context.Context, cluster *inventory.Cluster, o Options, until pki.Phase) (*CertificateReport, error) {
	if siblings := cluster.Siblings(); len(siblings) > 0 {
		return nil, fmt.Errorf("cluster %s shares its CA with cluster %s, so the CA must be rotated in all clusters that share it together", cluster.Name, siblings[0].Name)
	}
	return rotate(ctx, cluster, o, until, false)
}

// RotateSharedCA is RotateCA for the CA of clusters that are siblings, all of
// them: a phase has ended in each before the next one begins in any. The
// reports are in the order of the clusters.
func RotateSharedCA(ctx context.Context, clusters []*inventory.Cluster, options func(*inventory.Cluster) Options, until pki.Phase) ([]*CertificateReport, error) {
	reports := make([]*CertificateReport, len(clusters))
	for _, phase := range []pki.Phase{pki.Trusting, pki.Issuing, pki.Dropping} {
		for i, c := range clusters {
			stop := phase
			if last := i == len(clusters)-1; until == "" && phase == pki.Dropping && last {
				stop = "" // nobody trusts the old CA any more
			}
			report, err := rotate(ctx, c, options(c), stop, i > 0)
			if err != nil {
				return nil, fmt.Errorf("cluster %s: %w", c.Name, err)
			}
			if earlier := reports[i]; earlier != nil {
				report.Changes += earlier.Changes
				report.Elapsed += earlier.Elapsed
			}
			reports[i] = report
		}
		if phase == until {
			break
		}
	}
	return reports, nil
}

func rotate(ctx context.Context, cluster *inventory.Cluster, o Options, until pki.Phase, follows bool) (*CertificateReport, error) {
	begun := time.Now()
	o = o.withDefaults()
	s, err := begin("certs rotate-ca", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	r := rotation.New(s)
	r.Follows = follows
	r.Prepared = o.Prepared
	if err := s.Do(ctx, rotation.RotateSteps(s, r, until)...); err != nil {
		return nil, shared.WithJournals(ctx, s.Run, err)
	}
	reached, err := s.PKI.Rotation(ctx)
	if err != nil {
		return nil, err
	}
	report := &CertificateReport{Changes: s.Changes(), Elapsed: time.Since(begun), Phase: reached.Phase, Status: verified(ctx, s)}
	if report.Phase == pki.Settled { // until then status reports the rotation itself
		report.Remaining = remaining(ctx, s, o)
	}
	return report, nil
}

// Recovery is what RecoverCertificates has brought back.
type Recovery struct {
	Changes []pki.Change
	// Missing is what no host has, by path.
	Missing []string
}

// RecoverCertificates rebuilds the directory on the workstation from what the
// hosts have. Only certificates that the hosts have renewed are replaced, also by a rotation of the CA, and no host is
// changed. The CA key is not copied. Hosts that cannot be reached are warned
// about: what only they have stays missing.
func RecoverCertificates(ctx context.Context, cluster *inventory.Cluster, o Options) (*Recovery, error) {
	o = o.withDefaults()
	r, err := begin("certs recover", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(r, o)
	unreachable := reach(ctx, r.Run)
	if err := someReached(r.Run, unreachable); err != nil {
		return nil, withJournals(ctx, r.Run, err)
	}
	tellUnreached(r.Run, unreachable)
	changes, missing, err := rotation.RecoverDirectory(ctx, r, unreachable)
	if err != nil {
		return nil, err
	}
	return &Recovery{Changes: changes, Missing: missing}, nil
}
