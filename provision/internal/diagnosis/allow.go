package diagnosis

import (
	"fmt"
	"slices"
	"strings"
)

// Action is a kind of step that can harm a cluster.
type Action int

const (
	// Restart restarts members at the same time.
	Restart Action = iota
	// Reconfigure changes and restarts members without a snapshot and without a rollback.
	Reconfigure
	// Prune removes members that the operator has not named.
	Prune
	// LeaveOut continues without some hosts.
	LeaveOut
	// Heal replaces a member while no person watches.
	Heal
	// Salvage stops all members to build the cluster again from the data of one.
	Salvage
	// Reboot takes a host away, whose member must then start by itself.
	Reboot
)

// Operation is an action on the members or the hosts with some names.
type Operation struct {
	Action Action
	Names  []string
}

// Refusal is the error of an operation that must not run.
type Refusal struct{ Cause, Fix string }

func (r *Refusal) Error() string { return r.Cause }

// Hint says what to do about it.
func (r *Refusal) Hint() string { return r.Fix }

// Allow returns a *Refusal unless the evidence shows that an operation is safe. Only Salvage goes on
// with what is unknown: it is the last resort, and Rebuild names each gap before its confirmation.
func Allow(op Operation, o Observation) error {
	d := newDiagnosis(o)
	switch op.Action {
	case Restart, Reconfigure:
		return d.mayInterrupt(op)
	case Prune:
		for _, s := range d.Strangers {
			if slices.Contains(op.Names, s.Name) {
				return &Refusal{s.cause(), s.fix()}
			}
		}
	case LeaveOut:
		return d.mayLeaveOut(op.Names)
	case Heal:
		for _, g := range d.Gaps {
			if d.hidesWrites(g) && d.named(g.Where).Unreachable == "" && !slices.Contains(op.Names, g.Where) {
				return &Refusal{"no member is replaced without a person while evidence is missing: " + g.String(), status.run()}
			}
		}
	case Salvage:
		return d.maySalvage()
	case Reboot:
		return d.mayReboot(op.Names[0])
	}
	return nil
}

func (d *diagnosis) mayInterrupt(op Operation) error {
	if moved := d.only(func(h host) bool { return h.Settings.DataDir != "" && slices.Contains(op.Names, h.Name) }); len(moved) > 0 {
		h := moved[0]
		return &Refusal{"a restart could take " + h.Name + " away from its data in " + h.Settings.DataDir, status.run()}
	}
	t := d.tally()
	affected := func(name string) bool { return slices.Contains(op.Names, name) }
	risked := slices.DeleteFunc(slices.Concat(t.working, t.unknown), func(name string) bool { return !affected(name) })
	others, need := len(slices.DeleteFunc(t.working, affected)), d.quorum()
	if op.Action == Restart { // a cluster of one or two members pauses at each restart
		need = min(need, len(d.Voters)-1)
	}
	if len(risked) == 0 || others >= need || d.lacksQuorum() && len(d.serving()) == 0 {
		return nil
	}
	cause := fmt.Sprintf("a restart of %s could stop the cluster: %d other members are known to work, and %d are needed", strings.Join(risked, ", "), others, need)
	if problem := d.named(risked[0]).Member.Problem; problem != "" {
		cause += "; " + risked[0] + ": " + problem
	}
	return &Refusal{cause, "run muster status, and the same command again when the members answer; if a member hangs, stop it on its host first"}
}

// mayReboot leaves the quorum to the step that takes the member away, which waits for it.
func (d *diagnosis) mayReboot(name string) error {
	found := Of(d.Observation)
	if f, outdated := found.With(MembersDiffer).First(); outdated && len(d.Outsiders) > 0 { // it hides the findings about the hosts
		return &Refusal{f.What, f.Remedy}
	}
	if f, fragile := found.Having(NoRestart).About(name); fragile {
		return &Refusal{name + ": " + f.What, f.Remedy}
	}
	for _, g := range d.Gaps {
		if g.Where == name && (g.Topic == HostState || g.Topic == UnitSettings) {
			return &Refusal{"it is not known whether the member would start again: " + g.String(), status.run()}
		}
	}
	return nil
}

func (d *diagnosis) mayLeaveOut(left []string) error {
	installed := d.only(func(h host) bool { return h.ClusterID != "" && !slices.Contains(left, h.Name) })
	if len(installed) == 0 || 2*len(left) >= len(d.hosts) {
		return &Refusal{"without " + strings.Join(left, ", ") + " no majority of an installed cluster is left", status.run()}
	}
	return nil
}

func (d *diagnosis) maySalvage() error {
	serving := d.only(func(h host) bool { return h.Member.Serves && h.CloneOf == "" })
	if len(serving) == 0 || len(d.alarmed("CORRUPT")) > 0 {
		return nil
	}
	fix := "run muster replace HOST for a lost member, or muster restore FILE to return to a backup"
	if f, found := Of(d.Observation).First(); found && f.Next != (Command{Verb: Recover}) {
		fix = f.Remedy
	}
	return &Refusal{serving[0].Name + " serves requests, so the cluster has a quorum", fix}
}

// Before returns the finding to act on before an operation that was refused can succeed. For a
// replacement, every host counts. Otherwise one that cannot be reached is left out, and ends no refusal.
func (all Findings) Before(operation Verb, replaces bool) (Finding, bool) {
	f, found := all.first(func(f Finding) bool { return !f.Warning && (f.Code != HostUnreachable || replaces) })
	running := f.Next.Verb == operation || f.Next.Verb == Apply && !replaces
	return f, found && !running && f.Needs != Inspection
}
