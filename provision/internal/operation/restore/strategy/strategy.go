// Package strategy decides what kind of restore a run is. It is pure. The steps of package restore read the
// result. They ask package phase only what an earlier run has left on a host.
package strategy

import (
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/phase"
)

// Purpose is the command that restores.
type Purpose int

const (
	// Restores goes back to an earlier state.
	Restores Purpose = iota
	// Recovers keeps the present state, which was salvaged from a member.
	Recovers
	// Adopts keeps the state of another installer's etcd.
	Adopts
)

// Damage is what has happened to a restored cluster before its restore has ended.
type Damage int

const (
	// Sound also stands for a cluster that was not examined yet.
	Sound Damage = iota
	// Repairable has lost members, but not its data.
	Repairable
	// Total needs a backup.
	Total
)

// Request is what a run is asked to do.
type Request struct {
	Purpose Purpose
	// Lost reports that there is no snapshot. Salvaged reports that this run has made it from a member.
	Lost, Salvaged bool
	// Saved is the checksum of the snapshot. Raised is that after its revision was raised by Bump.
	Saved, Raised string
	Bump          int64
	// Settled reports that Bump is final. Otherwise it depends on what the hosts know.
	Settled bool
	// CanBuild reports that all hosts get a musterd that builds its store beside the running member.
	CanBuild bool
	Damage   Damage
}

// Kind is how a run relates to an interrupted one.
type Kind int

const (
	// Begin creates another cluster, with an ID of its own.
	Begin Kind = iota
	// Settle needs the revision of the interrupted run. Raise it by Course.Bump, and decide again.
	Settle
	// Resume gives the remaining hosts the data of the interrupted run.
	Resume
	// Finish takes only the last steps. Look for damage first, and decide again if there is any.
	Finish
	// Repair refuses: the restored cluster has later writes, and needs another command.
	Repair
	// NoSnapshot refuses, too.
	NoSnapshot
)

// Saving says how the state is saved that a restore replaces.
type Saving int

const (
	// SaveOwn makes a snapshot of it, before or after the switch.
	SaveOwn Saving = iota
	// SaveSource keeps the snapshot that is restored, which is that state.
	SaveSource
	// SaveAsRecorded leaves it to the record of the interrupted run.
	SaveAsRecorded
)

// Course is the decision.
type Course struct {
	Kind Kind
	Bump int64
	// Builds reports that the hosts get the snapshot as it is, and build a store with the raised revision.
	// Otherwise they get a changed copy of it.
	Builds bool
	// Record is what the hosts are to remember, as far as it is decided. Inherits reports that it is that of the
	// interrupted run, which has also found out and noted what is replaced.
	Record   actual.Restoring
	Inherits bool
	Saving   Saving
	// LosesWrites reports that the snapshot may lack writes, and that the operator has not been shown them yet.
	LosesWrites bool
	// Sealed reports an adoption. It has blocked writes with an alarm that must stay, has added muster's
	// user, and stops the members itself.
	Sealed bool
	// ChecksUsers looks at the users in the snapshot.
	ChecksUsers bool
	// Hosts has the part of each host, by its name.
	Hosts map[string]Part
}

// Part is what a host gets.
type Part struct {
	// Data is false if an earlier run has given the host its new data.
	Data bool
	// Snapshot reports that it needs the file, to build from or to load at its start.
	Snapshot bool
}

// Decide returns the course for hosts with the unfinished operation earlier.
func Decide(r Request, earlier phase.State, hosts map[string]actual.Facts) Course {
	c := Course{Builds: r.CanBuild && !begunWithoutBuild(r, hosts), Sealed: r.Purpose == Adopts, Hosts: map[string]Part{}}
	c.Kind, c.Bump = kindOf(r, earlier, c.Builds)
	c.Inherits = c.Kind == Resume || c.Kind == Finish
	c.Record = actual.Restoring{Adopts: r.Purpose == Adopts, Recovers: r.Purpose == Recovers, Prepared: c.Builds}
	switch {
	case c.Inherits:
		c.Record, c.Saving = earlier.Record, SaveAsRecorded
		c.Record.Aside, c.Record.Back, c.Record.Moved = "", "", false // these differ between the hosts
	case r.Purpose == Recovers:
		c.Saving = SaveSource
	case r.Purpose == Adopts && c.Builds: // so a second run gives the cluster the same ID
		c.Record.ID = r.Saved
	case r.Purpose == Restores:
		c.LosesWrites = true
	}
	c.ChecksUsers = r.Purpose != Adopts && c.Kind != Finish
	for name, f := range hosts {
		c.Hosts[name] = c.partOf(r, earlier, f)
	}
	return c
}

// begunWithoutBuild reports whether an earlier run, whose inventory had server.binary, has taken the other way.
func begunWithoutBuild(r Request, hosts map[string]actual.Facts) bool {
	for _, f := range hosts {
		if begun := f.Restoring; begun.Snapshot != "" && !begun.Prepared && (begun.Saved == r.Saved || begun.Of(r.Saved)) {
			return true
		}
	}
	return false
}

func kindOf(r Request, earlier phase.State, builds bool) (_ Kind, bump int64) {
	begun, again := earlier.Record, repeats(r, earlier)
	switched := again && earlier.Phase == phase.Switched
	switch {
	case switched && r.Damage == Sound:
		return Finish, 0
	case switched && r.Damage == Repairable:
		return Repair, 0
	case r.Lost:
		return NoSnapshot, 0
	case !again, switched:
		return Begin, 0
	case earlier.Phase == phase.Disrupted: // lost members may have served with the ID and the revisions of the first run
		return Begin, 0
	case begun.Aborting, begun.Prepared != builds: // the hosts lack what the first run has given them
		return Begin, 0
	case !r.Settled && begun.Of(r.Saved): // the operator has named the changed copy
		return Settle, 0
	case !r.Settled:
		return Settle, begun.Bump
	case begun.Of(r.Raised):
		return Resume, 0
	}
	return Begin, 0
}

// repeats reports whether the operator asks for the restore that was interrupted.
func repeats(r Request, earlier phase.State) bool {
	begun := earlier.Record
	switch {
	case earlier.Operation != phase.Restore || r.Purpose == Adopts:
		return false
	case r.Lost:
		return true
	case r.Salvaged: // it has the writes since then, even if its checksum is the same
		return false
	case r.Settled:
		return begun.Of(r.Raised) || (begun.Saved == r.Saved && begun.Bump == r.Bump)
	}
	return begun.Saved == r.Saved || begun.Of(r.Saved)
}

func (c Course) partOf(r Request, earlier phase.State, f actual.Facts) Part {
	filled := f.Data == actual.DataFilled
	hasData := c.Inherits && earlier.StageOf(f) >= phase.Staged
	if r.Purpose == Adopts {
		storeLost := f.Restoring.Prepared && !filled
		hasData = f.Restoring.Of(r.Raised) && f.Restoring.Moved && !storeLost
	}
	if c.Kind == Finish { // an empty host may have voted, so only replace gives it a member
		return Part{}
	}
	mayLoad := !c.Builds && (!f.Unit.Running() || !filled)
	return Part{Data: !hasData, Snapshot: !hasData || mayLoad}
}
