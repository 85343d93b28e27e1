package provision

import (
	"context"
	"sync"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/operation/doctor"
	"muster/provision/inventory"
)

// Checkup is what Doctor has found. Its JSON form is stable.
type Checkup struct {
	Cluster  string      `json:"cluster"`
	Findings []Finding   `json:"findings"`
	Hosts    []HostCheck `json:"hosts"`
	Pairs    []PairCheck `json:"pairs"`
	Timeouts Timeouts    `json:"timeouts"`
	Aside    []Aside     `json:"aside,omitempty"`
	// Warnings are risks that Doctor cannot rule out. They do not count as problems.
	Warnings []Finding `json:"warnings,omitempty"`
	// Events are those of the last day, oldest first.
	Events []MemberEvent `json:"events,omitempty"`
}

type (
	// MemberEvent is a slow period, an election, or a start or stop of a member.
	MemberEvent = doctor.Event
	// Aside is data that replace, restore or recover has moved aside.
	Aside = doctor.Aside
	// HostCheck is what was measured on one host.
	HostCheck = doctor.HostCheck
	// PairCheck is how one host reaches a port of another one's member.
	PairCheck = doctor.PairCheck
	// Timeouts are the heartbeat interval and the election timeout, in force and proposed.
	Timeouts = doctor.Timeouts
)

// Doctor looks for what is wrong, or will be, with the hosts, the network
// between them and the cluster on them, installed or not. Nothing is changed;
// to measure, a program is placed in a temporary directory of hosts that have
// none. An error means that nothing could be looked at.
func Doctor(ctx context.Context, cluster *inventory.Cluster, o Options) (*Checkup, error) {
	o = o.withDefaults()
	r, err := begin("doctor", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(r, o)
	r.Members.CA, r.Members.Client, _ = r.PKI.OpenClient() // the status has the error as a finding
	unreachable := reach(ctx, r.Run)
	var wg sync.WaitGroup
	for i, h := range r.Hosts {
		if h.Remote != nil {
			wg.Go(func() { unreachable[i] = converge.ReadFacts(ctx, h) })
		}
	}
	wg.Wait()
	found := r.Observer.ReadCluster(ctx, converge.ReadOptions{
		Unreachable: unreachable, HasFacts: true, Compare: true, APIServers: true, Fitness: true, EtcdPrefix: o.EtcdPrefix,
	})
	status := doctor.Status{Result: *found}
	for _, m := range statusOf(r, found).Members {
		status.Versions = append(status.Versions, doctor.Version{Etcd: m.Version, Release: m.ServerRelease})
	}
	report, err := doctor.Examine(ctx, r, status)
	if report == nil {
		return nil, err
	}
	return &Checkup{
		Cluster: cluster.Name, Findings: findingsOf(report.Findings), Warnings: findingsOf(report.Warnings),
		Hosts: report.Hosts, Pairs: report.Pairs, Timeouts: report.Timeouts, Aside: report.Aside, Events: report.Events,
	}, err
}
