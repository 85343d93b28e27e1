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

func (d *diagnosis) isSealed() bool { return slices.ContainsFunc(d.alarmed("CORRUPT"), isSeal) }

// switched returns the hosts of a new cluster whose operation has not ended. They may lack its IDs.
func (d *diagnosis) switched() []host {
	return d.only(func(h host) bool { return h.Unfinished.Finish.Verb != "" })
}

// heldSpace continues a finding with the size of the working files.
func (d *diagnosis) heldSpace() string {
	var most int64
	for _, h := range d.hosts {
		most = max(most, h.Unfinished.Bytes)
	}
	if most == 0 {
		return ""
	}
	return fmt.Sprintf("; its working files take up to %s on a host", size(most))
}

// interrupted reports an operation in the middle of its switch.
func (d *diagnosis) interrupted() {
	hosts := d.only(func(h host) bool { return h.Interrupted.Verb != "" })
	if len(hosts) == 0 {
		d.sealedByAdoption()
		return
	}
	command, blocked := hosts[0].Interrupted, "all other changes"
	if d.isSealed() || len(d.serving()) == 0 {
		blocked = "writes and " + blocked
	}
	f := Finding{
		Where: Cluster, Code: Interrupted, Next: command, Remedy: "unless it still runs, " + command.run() + " again; it resumes",
		What: fmt.Sprintf("%s has not ended on %s, and blocks %s%s", command, names(hosts, ", "), blocked, d.heldSpace()),
	}
	if command.Verb == Restore {
		d.interruptedRestore(f, hosts[0].Unfinished)
		return
	}
	if command == (Command{Verb: Adopt}) && hosts[0].Unfinished.InPlace {
		f.Remedy += "; to return to the old etcd instead, " + undoAdoption.run()
	}
	if hosts[0].Unfinished.InPlace {
		d.add(f)
		return
	}
	away := len(d.only(func(h host) bool { return h.Unreachable != "" }))
	if command == undoAdoption || away > 0 {
		f.What = fmt.Sprintf("an adoption or its undo has not ended on %s, and blocks %s%s", names(hosts, ", "), blocked, d.heldSpace())
		f.Next, f.Remedy = undoAdoption, "unless it still runs, "+undoAdoption.run()+"; the old etcd then serves with all writes"
	} else {
		f.Remedy += "; to return to the old etcd instead, " + undoAdoption.run()
	}
	if away > 0 && 2*away < len(d.hosts) { // the undo does not wait for a minority
		d.found = slices.Insert(d.found, 0, f)
	} else {
		d.add(f)
	}
}

// interruptedRestore completes the finding for a restore. Only the abort works while a host is away.
func (d *diagnosis) interruptedRestore(f Finding, restore Unfinished) {
	aborting := f.Next == AbortRestore
	f.Remedy = "unless it still runs, " + UnfinishedRestoreFix(restore.CanAbort, aborting)
	if restore.Source != "" {
		f.What += "; its snapshot is " + restore.Source
	}
	if restore.CanAbort && len(d.serving()) > 0 { // as after a reboot; to finish the restore would lose their new writes
		f.Next, f.What = AbortRestore, f.What+"; the old members serve again"
	}
	away := d.only(func(h host) bool { return h.Unreachable != "" })
	if len(away) == 0 || !restore.CanAbort {
		d.add(f)
		return
	}
	if f.Next = AbortRestore; !aborting {
		f.Remedy = fmt.Sprintf("unless it still runs, %s%s; to finish it instead, get access to %s, and run muster restore again",
			AbortRestore.run(), bringsBack, names(away, ", "))
	}
	if endsOutage := restore.OldServed && 2*len(away) < len(d.hosts); endsOutage {
		d.found = slices.Insert(d.found, 0, f)
	} else {
		d.add(f)
	}
}

// sealedByAdoption reports adopted members that refuse writes. That comes before their repair, which needs writes.
func (d *diagnosis) sealedByAdoption() {
	returns := slices.ContainsFunc(d.hosts, func(h host) bool { return h.Unfinished.Returns })
	adopted := slices.ContainsFunc(d.switched(), func(h host) bool { return h.Unfinished.Finish.Verb == Adopt })
	if !d.isSealed() || len(d.serving()) == 0 || (!returns && !adopted) {
		return
	}
	command := undoAdoption
	if adopted {
		command = Command{Verb: Adopt}
	}
	f := Finding{
		Where: Cluster, Code: WritesBlocked, Next: command,
		What:   fmt.Sprintf("%s has blocked writes with the alarm CORRUPT, and has not ended; the members have all data%s", command, d.heldSpace()),
		Remedy: fmt.Sprintf("unless it still runs, run %s again; to allow writes without it, run %s", command, disarm),
	}
	if len(d.examined()) < len(d.hosts) {
		f.Next, f.Remedy = disarm, "unless it still runs, "+disarm.run()+" to allow writes"
	}
	d.found = slices.Insert(d.found, 0, f)
}

// unfinished reports an operation before or after its switch, which blocks nothing.
func (d *diagnosis) unfinished() {
	f := Finding{Where: Cluster, Code: NotFinished, Warning: true, Next: apply}
	outdated := d.only(func(h host) bool { return h.Unfinished.Outdated && !h.Unfinished.Lost })
	switch hosts := d.switched(); {
	case len(hosts) > 0:
		begun := hosts[0].Unfinished.Finish
		if begun.Verb != Restore { // a pasted restore could replace data later
			f.Next = begun
		}
		f.What = fmt.Sprintf("%s has started the new cluster, but has not taken its last steps; that blocks nothing", begun)
		f.Remedy = "unless it still runs, " + f.Next.run() + " to finish it; all writes since then stay"
		if begun.Verb == Restore && len(d.APIServers) > 0 {
			f.What, f.Warning = f.What+", but Kubernetes may still act on the replaced state", false
		}
	case len(outdated) > 0:
		f.What = "the record of a restore that was given up is left on " + names(outdated, ", ") + "; that blocks nothing"
		f.Remedy = apply.run() + " to delete it"
	case d.heldSpace() != "":
		f.What = "a restore, a recovery or a change of the server has ended before it replaced any data"
		f.Remedy = "unless that command still runs, " + apply.run() + " to give it up and delete those files"
		f = d.afterServerChange(f)
	default:
		return
	}
	if _, broken := d.found.First(); broken {
		f.Next, f.Warning, f.Remedy = status, true, "repair the cluster first, then "+status.run()
	}
	if hosts := d.switched(); len(hosts) > 0 && hosts[0].Unfinished.CanAbort {
		f.Remedy += "; the new cluster has had no quorum yet, so you can instead " + AbortRestore.run() + bringsBack
	}
	f.What += d.heldSpace()
	d.add(f)
}

// afterServerChange completes a finding that names apply, which would also change the server.
func (d *diagnosis) afterServerChange(f Finding) Finding {
	if f.Next == apply && slices.ContainsFunc(d.hosts, func(h host) bool { return h.Unfinished.OtherServer }) {
		f.Needs, f.Remedy = Inventory, "the hosts still have the old server: to keep it, first set server.binary back; "+f.Remedy
	}
	return f
}

// hasLeft reports whether muster remove has taken the member of a host out of the cluster.
func (d *diagnosis) hasLeft(h host) bool {
	_, listed := d.voter(h)
	return h.Unfinished.Leaving && d.Listed && !listed
}

// removals reports such hosts. They look like those of a lost member, but replace would add them again.
func (d *diagnosis) removals() {
	for _, h := range d.only(d.hasLeft) {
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
		d.add(f)
	}
}
