package provision

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/rotation"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
)

// RenewCertificates renews the leaves that are due, and then reports the findings of GetStatus as
// warnings. With nothing due it only looks, and fails if a member is not healthy or a machine cannot be read.
//
// A renewal installs the leaves and proves by handshakes that every member serves what was installed.
// It goes from host to host. A member that does not load new files by itself is restarted, while the
// others hold the quorum. Unless all leaves are renewed, they keep their names: Apply changes those.
func RenewCertificates(ctx context.Context, cluster *inventory.Cluster, o Options, which Renewal) (*CertificateReport, error) {
	o = o.withDefaults()
	o.Quick = o.Quick || !o.Unattended // a person would wait minutes for the hashes of etcd
	watch := &dailyJob{cluster: cluster, o: o, begun: time.Now()}
	report, err := runRenewal(ctx, cluster, o, which, watch)
	if ctx.Err() != nil {
		return report, err
	}
	if watch.status == nil && (o.Unattended || errors.As(err, new(*converge.IncompleteError))) {
		if unread := watch.lookAgain(ctx); unread != nil {
			o.Log.Debug("look at the cluster after a failed renewal", "error", unread)
		}
	}
	if watch.status == nil {
		return report, err
	}
	var unread error
	if o.Unattended {
		unread = watch.confirm(ctx)
	}
	watch.reportFindings()
	if err := cmp.Or(err, unread, watch.reportDirectory()); err != nil {
		return nil, err
	}
	report.Status, report.Remaining = *watch.status, findingsOf(watch.problems())
	return report, nil
}

var errNotHealthy = hint.Add(errors.New("no certificate is due, but a member is not healthy, or a machine cannot be read"),
	"do what the first problem says; muster status shows the present state")

// runRenewal is the part between the hooks. It takes the first look with its own connections, because a login may need a person.
func runRenewal(ctx context.Context, cluster *inventory.Cluster, o Options, which Renewal, watch *dailyJob) (*CertificateReport, error) {
	begun := time.Now()
	s, err := begin("certs renew", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	r := rotation.New(s)
	r.KeepNames, r.KubeadmHasRenewed = !which.All, o.Script.ID != "" // an upgrade would restart the control plane twice
	var unreachable []error
	var reached *pki.Rotation
	due := which.All
	err = s.Do(ctx,
		engine.If(!due, engine.Once("look", func(ctx context.Context) error {
			unreachable = glance(ctx, s)
			look := rotation.New(s)
			look.KeepNames = true
			look.Due = &due
			return look.RenewCertificates(which.dueIn(cluster))(ctx)
		})),
		engine.When(func() bool { return due },
			engine.Call(func(context.Context) { unreachable = nil }), // the renewal connects again
			rotation.RenewalSteps(s, r, which.dueIn(cluster), which.All && which.Host == ""),
		),
		engine.Silent(func(ctx context.Context) error { return shared.Incomplete(ctx, s) }),
		engine.If(!o.ByHand, engine.Call(s.Ledger.RememberRenewal)),
		engine.Silent(func(ctx context.Context) error {
			found, err := s.PKI.Rotation(ctx)
			if err == nil {
				reached = &found
			}
			return err
		}),
		engine.If(watch != nil, engine.Once("status",
			func(ctx context.Context) error { return firstLook(ctx, s, watch, unreachable, due) })),
	)
	if reached == nil {
		return nil, withJournals(ctx, s.Run, err)
	}
	return &CertificateReport{Changes: s.Changes(), Elapsed: time.Since(begun), Phase: reached.Phase}, withJournals(ctx, s.Run, err)
}

// glance connects to the hosts and reads them. It returns, in their order, why that has failed.
func glance(ctx context.Context, s *converge.State) []error {
	failed := reach(ctx, s.Run)
	_ = s.On(s.Hosts, func(h *engine.Host) error { // the errors are in failed
		if i := slices.Index(s.Hosts, h); failed[i] == nil {
			failed[i] = converge.ReadFactsWithoutBinaries(ctx, h)
		}
		return nil
	})
	return failed
}

// firstLook stands in for the verification if nothing was renewed. Like that, it gives the members time to become healthy.
func firstLook(ctx context.Context, s *converge.State, watch *dailyJob, unreachable []error, renewed bool) error {
	var err error
	if len(s.Absent) > 0 { // a status needs all hosts
		err = watch.lookAgain(ctx)
	} else {
		err = watch.look(ctx, s, unreachable, !renewed)
	}
	if err != nil || renewed || !watch.lacksMember() {
		return err
	}
	if err := watch.confirm(ctx); err != nil || !watch.lacksMember() {
		return err
	}
	return engine.Local(errNotHealthy)
}

// RenewalAdvice says how to keep the certificates of a cluster from expiring.
func RenewalAdvice(cluster *inventory.Cluster) string { return workstation.RenewalAdvice(cluster) }
