package remoteexec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/preflight"
	"muster/provision/inventory"
)

// RollingOptions are as in package provision. ReturnTimeout must be set.
type RollingOptions struct {
	Hosts         []string
	Siblings      bool
	ReturnTimeout time.Duration
	Drain         bool
	ConfirmPause  func(cluster string, voters int) (bool, error)
	Output        func(host string) (stdout, stderr io.Writer)
}

// NewRolling chooses the machines. all has the runs of the cluster, and then those of its siblings.
func NewRolling(all []*converge.State, exec Options, how RollingOptions, each func(Result)) (*Rolling, error) {
	r := &Rolling{exec: exec, how: how, each: each, all: all}
	return r, r.choose()
}

// Steps returns what exec --rolling does, in order.
func (r *Rolling) Steps() []engine.Step {
	return []engine.Step{
		engine.Once("connect", r.connect),
		engine.If(r.how.Drain, engine.Once("check/nodes", r.findNodes)),
		engine.Once("check", r.confirmPauses),
		engine.Once("run", r.run),
	}
}

// Remaining returns the machines on which the command has failed or has not run.
func (r *Rolling) Remaining() []string { return engine.Names(r.left) }

// Rolling runs a command on one host at a time.
type Rolling struct {
	exec Options
	how  RollingOptions
	each func(Result)
	// all has the cluster, and then its siblings that have a member on one of the machines.
	all []*converge.State
	// left are the machines on which the command has yet to succeed.
	left []*engine.Host
	// unknown names those on which a reboot has ended the command at an unknown point.
	unknown []string
	// nodes has the machines that are to be drained.
	nodes map[*engine.Host]kube.Node
}

// hostMember is a member on a machine.
type hostMember struct {
	*converge.State
	host *engine.Host
}

// membersOn returns the members that a machine has.
func (r *Rolling) membersOn(machine *engine.Host) (membersOn []hostMember) {
	for _, s := range r.all {
		if c, found := s.Cluster.Controller(inventory.APIServer{Address: machine.Address, SSH: machine.SSH}); found {
			for _, h := range slices.Concat(s.Hosts, s.Absent) {
				if h.Name == c.Name {
					membersOn = append(membersOn, hostMember{s, h})
				}
			}
		}
	}
	return membersOn
}

func (r *Rolling) membersLeft() (seats []hostMember) {
	for _, machine := range r.left {
		seats = append(seats, r.membersOn(machine)...)
	}
	return seats
}

func (r *Rolling) choose() error {
	var controllers []*engine.Host
	for i, s := range r.all {
		if i == 0 || r.how.Siblings {
			controllers = append(controllers, s.Hosts...)
		}
	}
	names := r.how.Hosts
	if len(names) == 0 {
		names = engine.Names(controllers)
	}
	machines := slices.Concat(controllers, r.all[0].APIServers)
	for _, name := range names {
		at := slices.IndexFunc(machines, func(h *engine.Host) bool { return h.Name == name })
		if at < 0 {
			return fmt.Errorf("there is no host %q in cluster %s", name, r.all[0].Cluster.Name)
		}
		h := machines[at]
		if seats := r.membersOn(h); len(seats) > 0 {
			h = seats[0].host
		}
		if !slices.Contains(r.left, h) {
			r.left = append(r.left, h)
		}
	}
	seats := r.membersLeft()
	r.all = append(r.all[:1:1], slices.DeleteFunc(slices.Clone(r.all[1:]), func(sibling *converge.State) bool {
		return !slices.ContainsFunc(seats, func(one hostMember) bool { return one.State == sibling })
	})...)
	return nil
}

// connect locks and reads the hosts. It leaves out those that are away and are not to run the command.
func (r *Rolling) connect(ctx context.Context) error {
	seats := r.membersLeft()
	for _, s := range r.all {
		ca, client, err := s.PKI.OpenClient()
		if err != nil {
			return engine.Local(err)
		}
		s.Members.CA, s.Members.Client = ca, client
		var failed engine.Errors
		errors.As(s.On(s.Hosts, func(h *engine.Host) error { return engine.Connect(ctx, h) }), &failed)
		for _, e := range failed {
			h := s.Only(func(h *engine.Host) bool { return h.Name == e.Host })[0]
			if slices.Contains(seats, hostMember{s, h}) || len(failed) == len(s.Cluster.Hosts) {
				return failed
			}
			s.LeaveOut(h, fmt.Sprintf("this host cannot be reached: %v", e.Err))
		}
		if err := s.Lock(ctx); err != nil {
			return err
		}
		if err := s.On(s.Hosts, func(h *engine.Host) error { return converge.ReadFactsWithoutBinaries(ctx, h) }); err != nil {
			return err
		}
	}
	return r.all[0].On(r.left, func(h *engine.Host) error {
		if h.Remote == nil {
			if err := engine.Connect(ctx, h); err != nil {
				return err
			}
		}
		found, err := preflight.Examiner{Run: r.all[0].Run, Store: r.all[0].PKI}.Examine([]*engine.Host{h}, preflight.Privilege)
		if err != nil {
			return err
		}
		return found.OrNil()
	})
}

func (r *Rolling) confirmPauses(ctx context.Context) error {
	const fragile = 2
	seats := r.membersLeft()
	for _, s := range r.all {
		if !slices.ContainsFunc(seats, func(one hostMember) bool { return one.State == s }) {
			continue
		}
		voters := len(s.Observer.ReadCluster(ctx, converge.ReadOptions{HasFacts: true, SkipDataSources: true}).Voters())
		if s.Observer.Findings = s.Observer.Readings.Findings; voters > fragile || r.how.ConfirmPause == nil {
			continue
		}
		if err := shared.RefuseOtherCluster(s); err != nil {
			return err
		}
		if ok, err := r.how.ConfirmPause(s.Cluster.Name, voters); err != nil {
			return engine.Local(err)
		} else if !ok {
			return engine.ErrDeclined
		}
	}
	return nil
}

func (r *Rolling) run(ctx context.Context) error {
	var finished []*turn
	r.uncordonFinished(ctx)
	for total := len(r.left); len(r.left) > 0; {
		for _, t := range finished {
			if err := t.lookAgain(ctx); err != nil {
				return engine.OnHost(t.machine.Name, err)
			}
		}
		machine, err := r.next(ctx)
		if err != nil {
			return err
		}
		t := &turn{Rolling: r, machine: machine}
		if err := t.takeDrained(ctx, fmt.Sprintf("host %d of %d", total-len(r.left)+1, total)); err != nil {
			return engine.OnHost(machine.Name, err)
		}
		finished = append(finished, t)
	}
	for _, s := range r.all {
		s.Baselines.Keep(ctx)
	}
	if len(r.unknown) > 0 {
		err := fmt.Errorf("all hosts work, but it is not known whether the command has succeeded on %s: a reboot has cut it off", strings.Join(r.unknown, ", "))
		return engine.Local(hint.Add(err, "check its result there; muster knows the result if the command itself calls the reboot, as in './patch && reboot'"))
	}
	return nil
}

// next returns a machine whose member is down, which costs no quorum, or else one without a leader. While only one kube-apiserver
// works, the machines of the others come first, because the command may bring them back.
func (r *Rolling) next(ctx context.Context) (*engine.Host, error) {
	rank := map[*engine.Host]int{}
	unserved := r.all[0].Kubernetes.ControlPlane().Unserved(ctx)
	if working := len(kube.Machines(r.all[0].Run)) - len(unserved); working == 1 {
		for _, machine := range r.left {
			if slices.Contains(unserved, machine.Name) {
				rank[machine] -= 2 * len(r.all)
			}
		}
	}
	for _, s := range r.all {
		c, err := s.Members.NewClients()
		if err != nil {
			return nil, err
		}
		views := c.AskAll(ctx).Views
		c.Close()
		for _, machine := range r.left {
			for _, one := range r.membersOn(machine) {
				switch v := views[one.host.Name]; {
				case one.State != s:
				case v.Leader == 0:
					rank[machine] -= 4 * len(r.all)
				case v.Leader == v.MemberID && s == r.all[0]:
					rank[machine] += len(r.all)
				case v.Leader == v.MemberID:
					rank[machine]++
				}
			}
		}
	}
	return slices.MinFunc(r.left, func(a, b *engine.Host) int { return rank[a] - rank[b] }), nil
}

// prepare returns when the clusters can do without a machine.
func (r *Rolling) prepare(ctx context.Context, machine *engine.Host) (kube.Working, error) {
	seats := r.membersOn(machine)
	for _, one := range seats {
		one.Observer.Findings = one.Observer.ReadCluster(ctx, converge.ReadOptions{Fitness: true, SkipDataSources: true}).Findings
		if err := shared.RefuseOtherCluster(one.State); err != nil {
			return kube.Working{}, err
		}
		reboot := diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Reboot, Names: []string{one.host.Name}},
			one.Observer.Readings.Evidence)
		disconnect := diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Disconnect}, one.Observer.Readings.Evidence)
		if err := one.Risks.Permit(ctx, reboot, disconnect); err != nil {
			return kube.Working{}, err
		}
	}
	working, err := r.beforeOutage(ctx, machine, seats)
	if err != nil {
		return working, err
	}
	if err := r.refuseUnfinished(ctx); err != nil {
		return working, err
	}
	for _, one := range seats {
		if err := one.prepareStop(ctx); err != nil {
			return working, engine.Local(hint.Add(err, cmp.Or(hint.Of(err), "run muster status")))
		}
	}
	return working, nil
}

// beforeOutage guards the kube-apiservers of the main store, or else those of the first cluster.
func (r *Rolling) beforeOutage(ctx context.Context, machine *engine.Host, seats []hostMember) (kube.Working, error) {
	state, outage := r.all[0], kube.Outage{Machine: machine.Name}
	for _, one := range seats {
		if one.State == r.all[0] || len(one.Cluster.Resources()) == 0 {
			state, outage = one.State, kube.Outage{Machine: one.host.Name, Member: one.host.Name,
				Voters: len(one.Observer.Readings.Voters())}
		}
	}
	outage.Accept = func(refusal *diagnosis.Refusal) error { return state.Risks.Permit(ctx, refusal) }
	return state.Kubernetes.ControlPlane().BeforeOutage(ctx, outage)
}

// refuseUnfinished keeps a run from taking a host while the command of a run that has stopped can still reboot another.
func (r *Rolling) refuseUnfinished(ctx context.Context) error {
	machines := kube.Machines(r.all[0].Run)
	for _, s := range r.all {
		machines = append(machines, s.Hosts...)
	}
	var asked []*engine.Host
	for _, h := range machines {
		// The checks of the quorum and of the kube-apiservers have dealt with a machine that cannot be read.
		if slices.Contains(asked, h) || isLost(h) || h.Remote.Privilege().Problem != "" {
			continue
		}
		asked = append(asked, h)
		pending, err := collector.ReadUnfinished(ctx, h.Remote)
		if err != nil {
			return engine.Local(fmt.Errorf("%s: %w", h.Name, err))
		}
		if pending != "" {
			return engine.Local(hint.Add(fmt.Errorf("%s is not done with an earlier command: %s", h.Name, pending),
				"wait until that has ended and the host works again, or delete "+collector.CommandMark+" there if it restarts nothing"))
		}
	}
	return nil
}

func (s hostMember) prepareStop(ctx context.Context) error {
	c, err := s.Members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.PrepareStop(ctx, s.host)
	return err
}
