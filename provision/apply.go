package provision

import (
	"context"
	"slices"
	"time"

	"muster/provision/base/clock"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/operation/apply"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// Report is the outcome of an Apply that succeeded.
type Report struct {
	// Changes is how many changes were made; 0 when the cluster was as the
	// inventory wants it.
	Changes int
	Elapsed time.Duration
	Status  Status
	// Open is what a cluster that this run has created still needs before it is left alone.
	Open []Finding
	// Endpoints are the client URLs of the members, if this run has changed them.
	Endpoints []string
	// OutdatedLists say how to correct the kube-apiservers that still have other members than the cluster.
	OutdatedLists []string
	// KubernetesDown has the causes if no kube-apiserver can write although the members work.
	KubernetesDown []Finding
	// KubernetesUnknown says that no kube-apiserver is known to work or to fail.
	KubernetesUnknown bool
	// Remaining are the problems that status still reports, unless KubernetesDown has them.
	Remaining []Finding
}

// Apply makes the hosts what the inventory says and verifies the cluster they
// form: members are added and removed too. It may be run again at any time, and
// after a run that failed or was killed it goes on from what is there. It does
// what its plan says and nothing else, never deletes data and never creates a
// cluster over data that exists. A server that cannot use the data is an Outage for Options.Accept.
// The error of a run that began is a *Failure,
// which wraps a *converge.IncompleteError if a minority of the hosts was left out;
// when Options.Confirm declines it is ErrDeclined.
func Apply(ctx context.Context, cluster *inventory.Cluster, o Options) (*Report, error) {
	return applyOrReplace(ctx, cluster, o, nil)
}

// Replace is Apply that gives a host whose member is dead a new member. The host
// may be another machine, at the same address or at a new one in the inventory.
// The dead member is removed from the cluster; data of it that the host still
// has is moved aside. A member with wrong data is replaced, too, and a healthy one is not.
func Replace(ctx context.Context, cluster *inventory.Cluster, o Options, host string) (*Report, error) {
	return ReplaceHosts(ctx, cluster, o, []string{host})
}

// ReplaceHosts is Replace for several hosts. Other hosts whose members are dead are left
// as they are, as long as the cluster has a quorum.
func ReplaceHosts(ctx context.Context, cluster *inventory.Cluster, o Options, hosts []string) (*Report, error) {
	if _, err := Select(cluster, hosts); err != nil {
		return nil, err
	}
	return applyOrReplace(ctx, cluster, o, hosts)
}

func applyOrReplace(ctx context.Context, cluster *inventory.Cluster, o Options, replaces []string) (*Report, error) {
	begun, operation := time.Now(), "apply"
	if len(replaces) > 0 {
		operation = "replace"
	}
	o = o.withDefaults()
	how := o.forApply(cluster)
	how.Begin = func() (*converge.State, func(), error) {
		s, err := begin(operation, cluster, o)
		if err != nil {
			return nil, nil, err
		}
		s.Replaces = replaces
		return s, func() { finish(s, o) }, nil
	}
	// The next run reports the status. This one records the baselines.
	how.Migrated = func(ctx context.Context, s *converge.State) { verified(ctx, s) }
	var report *Report
	how.Conclude = func(ctx context.Context, s *converge.State, result apply.Result) {
		report = newReport(ctx, s, o, result)
	}
	changes, err := apply.Apply(ctx, how)
	if err != nil {
		return nil, err
	}
	report.Changes, report.Elapsed = changes, time.Since(begun)
	return report, nil
}

func (o Options) forApply(cluster *inventory.Cluster) apply.Options {
	return apply.Options{Confirm: o.Confirm, Show: o.Show, Approved: o.Approved, NewCluster: o.NewCluster, Guards: o.guards(cluster)}
}

func newReport(ctx context.Context, s *converge.State, o Options, result apply.Result) *Report {
	report := &Report{Status: verified(ctx, s), OutdatedLists: s.Kubernetes.OutdatedLists, Endpoints: result.Endpoints}
	if result.Created {
		report.Open = findingsOf(apply.OpenPoints(s))
	}
	if o.AskKubernetes {
		report.awaitHealth(ctx, s, o)
	}
	if o.AwaitHealth && len(report.Problems()) > 0 { // a rollout stops here, and so must its retry
		s.RecordFailure()
	}
	return report
}

// settleTime covers the next attempt of a kube-apiserver to reach a member that was away, and its next lease.
const settleTime = 30 * time.Second

// awaitHealth is askStatus. After changes it looks again while a kube-apiserver fails, which may be about to end.
func (r *Report) awaitHealth(ctx context.Context, s *converge.State, o Options) {
	deadline := time.Now().Add(min(settleTime, s.Members.Ready.Timeout))
	for {
		r.askStatus(ctx, s)
		mayEnd := slices.ContainsFunc(r.Problems(), func(f Finding) bool { return f.Code == string(diagnosis.APIServerNotReady) })
		if !mayEnd || !o.AwaitHealth || s.Changes() == 0 || time.Now().After(deadline) || clock.Pause(ctx, 2*time.Second) != nil {
			return
		}
	}
}

// Problems returns what status still reports as problems, with Options.AskKubernetes.
func (r *Report) Problems() []Finding { return slices.Concat(r.KubernetesDown, r.Remaining) }

// askStatus keeps the word "verified", which is about the members, from standing for the whole cluster.
func (r *Report) askStatus(ctx context.Context, s *converge.State) {
	read := converge.ReadOptions{APIServers: true, SkipDataSources: true}
	// A problem of the first reading may have ended while the run waited for the members.
	_, hadProblem := s.Observer.Findings.First()
	wasIdleApply := s.Approval.Plan != nil && s.Approval.Plan.Empty() && s.Changes() == 0 // a repeated adopt or restore has no plan
	if wasIdleApply && !hadProblem {
		read.HasFacts, read.Earlier = true, s.Observer.Readings
	}
	seen := s.Observer.ReadCluster(ctx, read)
	writes := diagnosis.VerdictOf(s.Cluster.Name, seen.Evidence, seen.Findings).Kubernetes
	r.KubernetesUnknown = writes == diagnosis.WritesUnknown
	problems := findingsOf(slices.DeleteFunc(seen.Findings, func(f diagnosis.Finding) bool { return f.Warning }))
	if writes == diagnosis.WritesFail {
		r.KubernetesDown, r.Remaining = problems, nil
	} else {
		r.KubernetesDown, r.Remaining = nil, problems
	}
}

// Plan says what Apply would do. It only reads: nothing is locked, and no file or certificate is
// made. Only the data of a cluster that must be rebuilt is read from a temporary copy.
// A temporary copy of musterctl opens the ports of new members for a moment, to try
// them. The error of a plan that began is a *Failure. If hosts were left out, the plan for the
// others comes with it.
func Plan(ctx context.Context, cluster *inventory.Cluster, o Options) (*plan.Plan, error) {
	o = o.withDefaults()
	s, err := begin("plan", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	return apply.Plan(ctx, s, o.forApply(cluster))
}
