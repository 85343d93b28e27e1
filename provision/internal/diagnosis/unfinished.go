package diagnosis

import (
	"fmt"
	"slices"
)

// Unfinished is what a host has of a restore, a recovery or an adoption that has not ended.
type Unfinished struct {
	// Finish is the command that is past its point of no return, and has not taken its last steps.
	Finish Command `json:",omitzero"`
	// Bytes is the size of the working files.
	Bytes int64 `json:",omitzero"`
	// InPlace reports an adoption that keeps the data, and Returns that adopt --undo has begun.
	InPlace, Returns bool `json:",omitzero"`
	// CanAbort reports a restore whose cluster has had no quorum, and OldServed that the old cluster had one until then.
	CanAbort, OldServed bool `json:",omitzero"`
	// NoHistory reports that the data directory has only the snapshot of such a restore.
	NoHistory bool `json:",omitzero"`
	// Source is the snapshot of a restore, if that is recorded.
	Source string `json:",omitzero"`
	// Outdated reports the record of a restore that the cluster has outlived, and Lost that it has cost the host its member.
	Outdated, Lost bool `json:",omitzero"`
	// OtherServer reports working files, and an inventory whose server cannot use the data of the host.
	OtherServer bool `json:",omitzero"`
	// Leaving reports that muster remove has begun with the host.
	Leaving bool `json:",omitzero"`
}

var (
	undoAdoption = Command{Adopt, "--undo"}
	// AbortRestore gives up a restore in its switch.
	AbortRestore = Command{Restore, "--abort"}
)

const bringsBack = " to bring the old cluster back with all its writes"

// UnfinishedRestoreFix is the fix for a restore that has ended in its switch.
func UnfinishedRestoreFix(canAbort, aborting bool) string {
	switch {
	case aborting:
		return AbortRestore.run() + " again to bring the old cluster back"
	case canAbort:
		return "run muster restore again to finish it, or " + AbortRestore.String() + bringsBack
	}
	return "run muster restore again to finish it"
}

func isSealed(c *cluster) bool { return slices.ContainsFunc(c.alarmed("CORRUPT"), isSeal) }

// switched returns the hosts of a new cluster whose operation has not ended. They may lack its IDs.
func switched(c *cluster) []examinedHost {
	return only(c.examined, func(h examinedHost) bool { return h.Unfinished.Finish.Verb != "" })
}

// heldSpace continues a finding with the size of the working files.
func heldSpace(c *cluster) string {
	var most int64
	for _, h := range c.examined {
		most = max(most, h.Unfinished.Bytes)
	}
	if most == 0 {
		return ""
	}
	return fmt.Sprintf("; its working files take up to %s on a host", size(most))
}

// interrupted returns the hosts on which an operation is in the middle of its switch.
func interrupted(c *cluster) []examinedHost {
	return only(c.examined, func(h examinedHost) bool { return h.Interrupted.Verb != "" })
}

func interruptedOperation(c *cluster) Findings {
	hosts := interrupted(c)
	if len(hosts) == 0 {
		return sealedByAdoption(c)
	}
	command, blocked := hosts[0].Interrupted, "all other changes"
	if isSealed(c) || !c.Serves() {
		blocked = "writes and " + blocked
	}
	f := Finding{
		Where: Cluster, Code: Interrupted, Next: command, Remedy: "unless it still runs, " + command.run() + " again; it resumes",
		What: fmt.Sprintf("%s has not ended on %s, and blocks %s%s", command, names(hosts, ", "), blocked, heldSpace(c)),
	}
	inPlace, away := hosts[0].Unfinished.InPlace, len(c.unreachable())
	switch {
	case command.Verb == Restore:
		return Findings{interruptedRestore(c, f, hosts[0].Unfinished)}
	case inPlace && command != (Command{Verb: Adopt}):
	case !inPlace && (command == undoAdoption || away > 0): // only the undo works without all hosts
		f.What = fmt.Sprintf("an adoption or its undo has not ended on %s, and blocks %s%s", names(hosts, ", "), blocked, heldSpace(c))
		f.Next, f.Remedy = undoAdoption, "unless it still runs, "+undoAdoption.run()+"; the old etcd then serves with all writes"
		if away > 0 && 2*away < len(c.hosts) { // the undo does not wait for a minority
			f.place = first
		}
	default:
		f.Remedy += "; to return to the old etcd instead, " + undoAdoption.run()
	}
	return Findings{f}
}

// interruptedRestore completes the finding for a restore. Only the abort works while a host is away.
func interruptedRestore(c *cluster, f Finding, restore Unfinished) Finding {
	aborting := f.Next == AbortRestore
	f.Remedy = "unless it still runs, " + UnfinishedRestoreFix(restore.CanAbort, aborting)
	if restore.Source != "" {
		f.What += "; its snapshot is " + restore.Source
	}
	if restore.CanAbort && c.Serves() { // as after a reboot; to finish the restore would lose their new writes
		f.Next, f.What = AbortRestore, f.What+"; the old members serve again"
	}
	away := c.unreachable()
	if len(away) == 0 || !restore.CanAbort {
		return f
	}
	if f.Next = AbortRestore; !aborting {
		f.Remedy = fmt.Sprintf("unless it still runs, %s%s; to finish it instead, get access to %s, and run muster restore again",
			AbortRestore.run(), bringsBack, names(away, ", "))
	}
	if endsOutage := restore.OldServed && 2*len(away) < len(c.hosts); endsOutage {
		f.place = first
	}
	return f
}

// sealedByAdoption reports adopted members that refuse writes. That comes before their repair, which needs writes.
func sealedByAdoption(c *cluster) Findings {
	returns := slices.ContainsFunc(c.examined, func(h examinedHost) bool { return h.Unfinished.Returns })
	adopted := slices.ContainsFunc(switched(c), func(h examinedHost) bool { return h.Unfinished.Finish.Verb == Adopt })
	if !isSealed(c) || !c.Serves() || (!returns && !adopted) {
		return nil
	}
	command := undoAdoption
	if adopted {
		command = Command{Verb: Adopt}
	}
	f := Finding{
		Where: Cluster, Code: WritesBlocked, Next: command, place: first,
		What: fmt.Sprintf("%s has blocked writes with the alarm CORRUPT, and has not ended; the members have all data%s", command,
			heldSpace(c)),
		Remedy: fmt.Sprintf("unless it still runs, run %s again; to allow writes without it, run %s", command, disarm),
	}
	if len(servingExamined(c)) < len(c.hosts) {
		f.Next, f.Remedy = disarm, "unless it still runs, "+disarm.run()+" to allow writes"
	}
	return Findings{f}
}

// unfinishedOperation reports an operation before or after its switch, which blocks nothing.
func unfinishedOperation(c *cluster) Findings { return lastSteps(c, false) }

// unfinishedBesideProblem is that finding for a cluster in which the last steps would fail.
func unfinishedBesideProblem(c *cluster) Findings { return lastSteps(c, true) }

func lastSteps(c *cluster, hasProblem bool) (found Findings) {
	f := Finding{Where: Cluster, Code: NotFinished, Warning: true, Next: apply}
	outdated := only(c.examined, func(h examinedHost) bool { return h.Unfinished.Outdated && !h.Unfinished.Lost })
	switch hosts := switched(c); {
	case len(hosts) > 0:
		begun := hosts[0].Unfinished.Finish
		if begun.Verb != Restore { // a pasted restore could replace data later
			f.Next = begun
		}
		f.What = fmt.Sprintf("%s has started the new cluster, but has not taken its last steps; that blocks nothing", begun)
		f.Remedy = "unless it still runs, " + f.Next.run() + " to finish it; all writes since then stay"
		if begun.Verb == Restore && len(c.apiServers) > 0 {
			f.What, f.Warning = f.What+", but Kubernetes may still act on the replaced state", false
		}
	case len(outdated) > 0:
		f.What = "the record of a restore that was given up is left on " + names(outdated, ", ") + "; that blocks nothing"
		f.Remedy = apply.run() + " to delete it"
	case heldSpace(c) != "":
		f.What = "a restore, a recovery or a migration to another server has ended before it replaced any data"
		f.Remedy = "unless that command still runs, " + apply.run() + " to give it up and delete those files"
		f = afterServerChange(c, f)
	default:
		return found
	}
	if hasProblem {
		f.Next, f.Warning, f.Remedy = status, true, "repair the cluster first, then "+status.run()
	}
	if hosts := switched(c); len(hosts) > 0 && hosts[0].Unfinished.CanAbort {
		f.Remedy += "; the new cluster has had no quorum yet, so you can instead " + AbortRestore.run() + bringsBack
	}
	f.What += heldSpace(c)
	found = append(found, f)
	return found
}

// afterServerChange completes a finding that names apply, which would also change the server.
func afterServerChange(c *cluster, f Finding) Finding {
	if f.Next == apply && slices.ContainsFunc(c.examined, func(h examinedHost) bool { return h.Unfinished.OtherServer }) {
		f.Needs, f.Remedy = Inventory, "the hosts still have the old server: to keep it, first set server.binary back; "+f.Remedy
	}
	return f
}

// hasLeft reports whether muster remove has taken the member of a host out of the cluster.
func hasLeft(c *cluster, h examinedHost) bool {
	_, listed := c.voter(h.Name)
	return h.Unfinished.Leaving && c.listed && !listed
}

// removedHosts reports such hosts. They look like those of a lost member, but replace would add them again.
func removedHosts(c *cluster) (found Findings) {
	for _, h := range only(c.examined, func(h examinedHost) bool { return hasLeft(c, h) }) {
		again := "; to make it a member again instead, " + Command{Replace, h.Name}.run()
		f := Finding{
			Where: h.Name, Code: MemberForeign, Needs: Inventory, Next: status,
			What: "muster remove has taken this host out of the cluster", Remedy: "delete it from the inventory" + again,
		}
		if h.Installed {
			f.Needs, f.Next = "", Command{RemoveHost, h.Name}
			f.What += ", but has not ended"
			f.Remedy = "unless it still runs, " + f.Next.run() + " again, and then " + f.Remedy
		}
		found = append(found, f)
	}
	return found
}
