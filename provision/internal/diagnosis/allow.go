package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"muster/provision/internal/host/planning"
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
	// Defragment pauses an etcd while no person watches.
	Defragment

	// The following actions are judged by Evidence.Dependents.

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
// with what is unknown: it is the last resort, and Rebuild names each failed reading before its confirmation.
// converge.Risks.Permit lets the operator accept a refusal that has a Harm. Several of those are joined.
func Allow(op Operation, e Evidence) error {
	c := newCluster(e)
	dependents := e.Dependents.settled()
	switch op.Action {
	case Restart, Reconfigure:
		return mayInterrupt(c, op)
	case Prune:
		for _, s := range c.SilentUnlisted() {
			if slices.Contains(op.Names, s.Name) {
				return refuse(InventoryOutdated, s.cause(), s.fix())
			}
		}
	case LeaveOut:
		return mayLeaveOut(c, op.Names)
	case Heal:
		for _, r := range c.failed {
			if hidesWrites(c, r) && !c.Of(r.Where).Facts.Failed() && !slices.Contains(op.Names, r.Where) {
				return refuse(EvidenceMissing, "no member is replaced without a person while evidence is missing: "+r.String(), status.run())
			}
		}
	case Salvage:
		return maySalvage(c)
	case Reboot:
		return mayReboot(c, op.Names[0])
	case Clear:
		return mayClear(c, op.Names)
	case TakeDown:
		return mayTakeDown(c, op)
	case Disconnect:
		return mayDisconnect(c)
	case Distrust:
		return mayDistrust(c, op)
	case Uninstall:
		return op.Leavers.mayUninstall()
	case Erase:
		return mayErase(op)
	case Create:
		return mayCreate(c)
	case TakeOver:
		return mayTakeOver(c, op.Snapshot)
	case GoBack:
		return mayGoBack(c, op.Snapshot)
	case ChangeServer:
		return joined(append([]error{op.Server.mayChange()}, lockedOutOfMetrics(c, op.Server)...))
	case DropV2:
		return op.Server.mayDropV2()
	case TakeRisk:
		return mayRisk(op.Risk)
	case Defragment:
		return mayDefragment(c, op)
	case Interrupt:
		return dependents.mayInterrupt(op)
	case Remove:
		return dependents.mayRemove(op)
	case Readdress:
		return dependents.mayTakeForGood(op, "the new address of "+op.Names[0], true)
	case DeleteFiles:
		return dependents.mayDeleteFiles()
	case SwitchCA, DropCA:
		return dependents.mayChangeCA(op)
	}
	return nil
}

func mayInterrupt(c *cluster, op Operation) error {
	if moved := only(c.hosts, func(h host) bool { return h.OtherDataDir() != "" && slices.Contains(op.Names, h.Name) }); len(moved) > 0 {
		h := moved[0]
		return refuse(NoWayBack, "a restart could take "+h.Name+" away from its data in "+h.OtherDataDir(), status.run())
	}
	t := c.tally()
	affected := func(name string) bool { return slices.Contains(op.Names, name) }
	risked := slices.DeleteFunc(slices.Concat(t.working, t.unknown), func(name string) bool { return !affected(name) })
	others, need := len(slices.DeleteFunc(t.working, affected)), c.quorum()
	if op.Action == Restart {
		need = planning.NeededForRestart(len(c.voters))
	}
	if len(risked) == 0 || others >= need || c.lacksQuorum() && !c.Serves() {
		return nil
	}
	cause := fmt.Sprintf("a restart of %s could stop the cluster: %d other members are known to work, and %d are needed", strings.Join(risked, ", "), others, need)
	if problem := c.named(risked[0]).problem(); problem != "" {
		cause += "; " + risked[0] + ": " + problem
	}
	return refuse(QuorumAtRisk, cause, "run muster status, and the same command again when the members answer; if a member hangs, stop it on its host first")
}

// mayReboot leaves the quorum to the step that takes the member away, which waits for it.
func mayReboot(c *cluster, name string) error {
	found := Of(c.Evidence)
	if f, outdated := found.With(MembersDiffer).First(); outdated && len(c.HealthyUnlisted()) > 0 { // it hides the findings about the hosts
		return refuse(InventoryOutdated, f.What, f.Remedy)
	}
	if f, fragile := found.Having(NoRestart).About(name); fragile {
		return refuse(NoWayBack, name+": "+f.What, f.Remedy)
	}
	if h, ok := c.named(name).withFacts(); ok && h.damageAtStart() != "" && !h.ends() {
		return refuse(NoWayBack, name+": "+h.data.cause, status.run())
	}
	for _, r := range c.failed {
		if r.Where == name && (r.is(hostFacts, hostSettings, hostEnvironment) || r.is(memberStart) && c.named(name).works()) {
			return refuse(EvidenceMissing, "it is not known whether the member would start again: "+r.String(), status.run())
		}
	}
	return nil
}

func mayClear(c *cluster, names []string) error {
	if len(c.failed) > 0 {
		return refuse(EvidenceMissing, "it is not known whether the cluster has formed: "+c.failed[0].String(), status.run())
	}
	if c.ledger.ClusterID != "" {
		return refuse(DataInUse, "this workstation has seen the cluster serve", status.run())
	}
	for _, name := range names {
		data := c.named(name).Inspected()
		if data == nil || data.LogLost {
			return refuse(EvidenceMissing, "it is not known whether "+name+" has had a leader", status.run())
		}
		if data.Term > 1 || data.Revision > 1 { // the first leader has the second term
			return refuse(DataInUse, name+" has had a leader", status.run())
		}
	}
	return nil
}

func mayLeaveOut(c *cluster, left []string) error {
	installed := only(c.examined, func(h examinedHost) bool { return h.ClusterID != "" && !slices.Contains(left, h.Name) })
	if len(installed) == 0 || 2*len(left) >= len(c.hosts) {
		return refuse(QuorumAtRisk, "without "+strings.Join(left, ", ")+" no majority of an installed cluster is left", status.run())
	}
	return nil
}

func maySalvage(c *cluster) error {
	serving := only(c.hosts, func(h host) bool { return h.Serves() && !h.Clone.Present() })
	if len(serving) == 0 || len(c.alarmed("CORRUPT")) > 0 {
		return nil
	}
	fix := "run muster replace HOST for a lost member, or muster restore FILE to return to a backup"
	if f, found := Of(c.Evidence).First(); found && f.Next != (Command{Verb: Recover}) {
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
