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
	// Clear moves the data of members aside that have never had a leader.
	Clear
	// TakeDown stops members, and perhaps their machines, all at once.
	TakeDown
	// Disconnect ends the connections of clients, and Distrust the use of their exported certificates.
	Disconnect
	Distrust
	// Uninstall takes members away without removing them from their cluster.
	Uninstall
	// Erase deletes data.
	Erase
	// Create starts an empty cluster.
	Create
	// TakeOver restores a cluster on other hosts, in the place of the original.
	TakeOver
	// GoBack restores a snapshot, or recovers the data of a member.
	GoBack
	// ChangeServer stops all members to give their data to another server. DropV2 leaves the keys of the v2 API behind.
	ChangeServer
	DropV2
	// TakeRisk goes on in spite of a Risk.
	TakeRisk

	// The following actions are judged by Observation.Dependents.

	// Interrupt takes members, and perhaps a machine, away from the kube-apiservers for a while.
	Interrupt
	// Remove takes members away from them for good.
	Remove
	// Readdress gives a member another client URL.
	Readdress
	// DeleteFiles deletes the certificates of the kube-apiservers.
	DeleteFiles
	// SwitchCA gives the members certificates of a new CA, and DropCA ends their trust in the old one.
	SwitchCA
	DropCA

	// Actions is the number of actions.
	Actions
)

// Operation is an action on the members or the hosts with some names.
type Operation struct {
	Action Action
	Names  []string
	// Machine is the one that goes away in an Interrupt, if any.
	Machine string
	// StorePauses reports an Interrupt in a cluster of one or two members.
	StorePauses bool
	// Vouched are the clients, and the machines with a kube-apiserver, that the operator has prepared for a change of the CA.
	Vouched []string
	// OtherCAs are those that a Distrust drops beside the old one.
	OtherCAs []string
	// Reboots reports a TakeDown of whole machines.
	Reboots bool
	// Unsaved says why the data of an Erase may be the only copy.
	Unsaved string
	// Instead is the safe way in the place of a TakeDown or an Erase.
	Instead  string
	Leavers  Leavers      // of an Uninstall
	Snapshot Restored     // of a TakeOver or a GoBack
	Server   ServerChange // of a ChangeServer or a DropV2
	Risk     Risk         // of a TakeRisk
}

// Allow returns a *Refusal unless the evidence shows that an operation is safe. Only Salvage goes on
// with what is unknown: it is the last resort, and Rebuild names each gap before its confirmation.
// converge.State.Permit lets the operator accept a refusal that has a Harm. Several of those are joined.
func Allow(op Operation, o Observation) error {
	d := newDiagnosis(o)
	o.Dependents = o.Dependents.settled()
	switch op.Action {
	case Restart, Reconfigure:
		return d.mayInterrupt(op)
	case Prune:
		for _, s := range d.Strangers {
			if slices.Contains(op.Names, s.Name) {
				return refuse(InventoryOutdated, s.cause(), s.fix())
			}
		}
	case LeaveOut:
		return d.mayLeaveOut(op.Names)
	case Heal:
		for _, g := range d.Gaps {
			if d.hidesWrites(g) && d.named(g.Where).Unreachable == "" && !slices.Contains(op.Names, g.Where) {
				return refuse(EvidenceMissing, "no member is replaced without a person while evidence is missing: "+g.String(), status.run())
			}
		}
	case Salvage:
		return d.maySalvage()
	case Reboot:
		return d.mayReboot(op.Names[0])
	case Clear:
		return d.mayClear(op.Names)
	case TakeDown:
		return d.mayTakeDown(op)
	case Disconnect:
		return d.mayDisconnect()
	case Distrust:
		return d.mayDistrust(op)
	case Uninstall:
		return op.Leavers.mayUninstall()
	case Erase:
		return mayErase(op)
	case Create:
		return d.mayCreate()
	case TakeOver:
		return d.mayTakeOver(op.Snapshot)
	case GoBack:
		return d.mayGoBack(op.Snapshot)
	case ChangeServer:
		return joined(append([]error{op.Server.mayChange()}, d.lockedOutOfMetrics(op.Server)...))
	case DropV2:
		return op.Server.mayDropV2()
	case TakeRisk:
		return mayRisk(op.Risk)
	case Interrupt:
		return o.Dependents.mayInterrupt(op)
	case Remove:
		return o.Dependents.mayRemove(op)
	case Readdress:
		return o.Dependents.mayTakeForGood(op, "the new address of "+op.Names[0], true)
	case DeleteFiles:
		return o.Dependents.mayDeleteFiles()
	case SwitchCA, DropCA:
		return o.Dependents.mayChangeCA(op)
	}
	return nil
}

// NeededForRestart is the number of other voters that must work while one restarts. A cluster of one or
// two members pauses at each restart.
func NeededForRestart(voters int) int { return min(voters/2+1, voters-1) }

func (d *diagnosis) mayInterrupt(op Operation) error {
	if moved := d.only(func(h host) bool { return h.Settings.DataDir != "" && slices.Contains(op.Names, h.Name) }); len(moved) > 0 {
		h := moved[0]
		return refuse(NoWayBack, "a restart could take "+h.Name+" away from its data in "+h.Settings.DataDir, status.run())
	}
	t := d.tally()
	affected := func(name string) bool { return slices.Contains(op.Names, name) }
	risked := slices.DeleteFunc(slices.Concat(t.working, t.unknown), func(name string) bool { return !affected(name) })
	others, need := len(slices.DeleteFunc(t.working, affected)), d.quorum()
	if op.Action == Restart {
		need = NeededForRestart(len(d.Voters))
	}
	if len(risked) == 0 || others >= need || d.lacksQuorum() && len(d.serving()) == 0 {
		return nil
	}
	cause := fmt.Sprintf("a restart of %s could stop the cluster: %d other members are known to work, and %d are needed", strings.Join(risked, ", "), others, need)
	if problem := d.named(risked[0]).Member.Problem; problem != "" {
		cause += "; " + risked[0] + ": " + problem
	}
	return refuse(QuorumAtRisk, cause, "run muster status, and the same command again when the members answer; if a member hangs, stop it on its host first")
}

// mayReboot leaves the quorum to the step that takes the member away, which waits for it.
func (d *diagnosis) mayReboot(name string) error {
	found := Of(d.Observation)
	if f, outdated := found.With(MembersDiffer).First(); outdated && len(d.Outsiders) > 0 { // it hides the findings about the hosts
		return refuse(InventoryOutdated, f.What, f.Remedy)
	}
	if f, fragile := found.Having(NoRestart).About(name); fragile {
		return refuse(NoWayBack, name+": "+f.What, f.Remedy)
	}
	if h := d.named(name); h.damageAtStart() != "" && !h.ends() {
		return refuse(NoWayBack, name+": "+h.data.cause, status.run())
	}
	for _, g := range d.Gaps {
		if g.Where == name && (g.Topic == HostState || g.Topic == UnitSettings || (g.Topic == StartTrial && d.named(name).works())) {
			return refuse(EvidenceMissing, "it is not known whether the member would start again: "+g.String(), status.run())
		}
	}
	return nil
}

func (d *diagnosis) mayClear(names []string) error {
	if len(d.Gaps) > 0 {
		return refuse(EvidenceMissing, "it is not known whether the cluster has formed: "+d.Gaps[0].String(), status.run())
	}
	if d.Workstation.ClusterID != "" {
		return refuse(DataInUse, "this workstation has seen the cluster serve", status.run())
	}
	for _, name := range names {
		data := d.named(name).Data
		if data == nil || data.LogLost {
			return refuse(EvidenceMissing, "it is not known whether "+name+" has had a leader", status.run())
		}
		if data.Term > 1 || data.Revision > 1 { // the first leader has the second term
			return refuse(DataInUse, name+" has had a leader", status.run())
		}
	}
	return nil
}

func (d *diagnosis) mayLeaveOut(left []string) error {
	installed := d.only(func(h host) bool { return h.ClusterID != "" && !slices.Contains(left, h.Name) })
	if len(installed) == 0 || 2*len(left) >= len(d.hosts) {
		return refuse(QuorumAtRisk, "without "+strings.Join(left, ", ")+" no majority of an installed cluster is left", status.run())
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
	return refuse(QuorumExists, serving[0].Name+" serves requests, so the cluster has a quorum", fix)
}

// Before returns the finding to act on before an operation that was refused can succeed. For a
// replacement, every host counts. Otherwise one that cannot be reached is left out, and ends no refusal.
func (all Findings) Before(operation Verb, replaces bool) (Finding, bool) {
	f, found := all.first(func(f Finding) bool { return !f.Warning && (f.Code != HostUnreachable || replaces) })
	running := f.Next.Verb == operation || f.Next.Verb == Apply && !replaces
	return f, found && !running && f.Needs != Inspection && f.Needs != EarlierFix
}
