package provision

import (
	"context"
	"errors"
	"slices"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/operation/heal"
	"muster/provision/internal/operation/rotation"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// Healing is what Heal did.
type Healing struct {
	// Replaced are the hosts whose member had damaged data and was replaced.
	Replaced []string `json:"replaced"`
	// Renewed is how many changes the renewal of certificates needed; 0 if none was due.
	Renewed int `json:"renewed"`
	// Defragmented are the hosts whose etcd was defragmented, in that order.
	Defragmented []string `json:"defragmented,omitempty"`
	Status       Status   `json:"status"`
}

// ErrHealOff is returned for a cluster that may not be repaired without a person.
var ErrHealOff = hint.Add(errors.New("the inventory does not allow automatic repair"), "add heal: true to the inventory")

// Heal repairs what needs no decision of a person. It replaces the members whose data is damaged,
// one after the other and while the others have a quorum, and renews the certificates that are
// due. It defragments the members of an etcd whose files are mostly free, while the cluster tolerates a failure.
// It makes no other change: if the hosts differ from the inventory, no member is replaced.
func Heal(ctx context.Context, cluster *inventory.Cluster, o Options) (*Healing, error) {
	if !cluster.Heal {
		return nil, ErrHealOff
	}
	o = o.withDefaults()
	watch, healing := &dailyJob{cluster: cluster, o: o, begun: time.Now()}, &Healing{Replaced: []string{}}
	for range cluster.Hosts {
		damaged, err := findDamaged(ctx, cluster, o)
		if err != nil {
			return nil, err
		}
		if damaged == "" {
			break
		}
		replacing := o
		replacing.Confirm = func(_ context.Context, p *plan.Plan) (bool, error) { return true, heal.ReplacesOnly(p, damaged) }
		if _, err := ReplaceHosts(ctx, cluster, replacing, []string{damaged}); err != nil {
			return nil, err
		}
		healing.Replaced = append(healing.Replaced, damaged)
	}
	due, err := certificatesDue(ctx, cluster, o)
	if err != nil {
		return nil, err
	}
	if due {
		report, err := runRenewal(ctx, cluster, o, Renewal{}, nil)
		if err != nil {
			return nil, err
		}
		healing.Renewed = report.Changes
	}
	if healing.Defragmented, err = defragment(ctx, cluster, o); err != nil {
		return nil, err
	}
	if err = watch.lookAgain(ctx); err == nil && o.Unattended {
		err = watch.confirm(ctx)
	}
	if err != nil {
		return nil, err
	}
	if healing.Status = *watch.status; healing.Status.Healthy { // otherwise the caller shows the status
		watch.reportFindings()
	}
	if err := watch.reportDirectory(); err != nil {
		return nil, err
	}
	return healing, nil
}

// certificatesDue reports whether a certificate expires soon or does not fit any
// more. The CA is left to a person: other clients must learn of a new one.
func certificatesDue(ctx context.Context, cluster *inventory.Cluster, o Options) (bool, error) {
	s, err := begin("certs renew", cluster, o)
	if err != nil {
		return false, err
	}
	defer finish(s, o)
	glance(ctx, s)
	var due bool
	look := rotation.New(s)
	look.KeepNames = true
	look.Due = &due
	err = look.RenewCertificates(Renewal{}.dueIn(cluster))(ctx)
	if err == nil && !due && !o.ByHand { // otherwise the renewal notes its own run
		s.Ledger.RememberRenewal(ctx)
	}
	return due, err
}

// findDamaged returns the name of the first host whose member has damaged data, or "".
func findDamaged(ctx context.Context, cluster *inventory.Cluster, o Options) (string, error) {
	o = o.withDefaults()
	s, unreachable, err := beginAsking(ctx, "status", cluster, o)
	if err != nil {
		return "", err
	}
	defer finish(s, o)
	if err := someReached(s.Run, unreachable); err != nil {
		return "", withJournals(ctx, s.Run, err)
	}
	return heal.FindDamaged(ctx, s, unreachable)
}

// defragment returns the hosts whose etcd it has defragmented. musterd frees its disk space by itself.
func defragment(ctx context.Context, cluster *inventory.Cluster, o Options) ([]string, error) {
	if !slices.ContainsFunc(cluster.Hosts, func(h inventory.Host) bool { return h.Server.Binary != "" }) {
		return nil, nil
	}
	s, unreachable, err := beginAsking(ctx, "heal", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	d := &heal.Defragmentation{State: s}
	err = s.Do(ctx, d.Steps(unreachable)...)
	return d.Done, withJournals(ctx, s.Run, err)
}
