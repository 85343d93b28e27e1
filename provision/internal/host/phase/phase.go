// Package phase decides how far an interrupted restore, recovery or adoption has come. It is pure, and
// trusts the data of the members more than the records: the workstation can die before it writes one.
package phase

import (
	"slices"

	"muster/provision/internal/host/actual"
)

// Operation is a kind of operation that replaces all members.
type Operation int

const (
	// Restore includes a recovery, which restores the data of a survivor.
	Restore Operation = iota + 1
	// Adoption takes over an etcd.
	Adoption
	// Return gives an adopted cluster back to that etcd.
	Return
)

// Phase is how far an operation has come.
type Phase int

const (
	// None means that no operation is unfinished.
	None Phase = iota
	// Preparing has left only working files. The old cluster is an ordinary cluster.
	Preparing
	// Switching has begun to block or replace the old members. The same command resumes it.
	Switching
	// Disrupted is Switching after the loss of a host, which may have come further than the others.
	Disrupted
	// Switched is past the point of no return. The new cluster is an ordinary cluster.
	Switched
)

// Host is a host whose facts are known.
type Host struct {
	actual.Facts
	// OtherMembers reports that a restore has begun there with other members than those of the inventory.
	OtherMembers bool
	// OtherEtcd reports that the etcd of another installer runs there.
	OtherEtcd bool
}

// State is the unfinished operation of a cluster. Operation is zero before Switching.
type State struct {
	Operation Operation
	Phase     Phase
	// Record is that of the latest restore.
	Record actual.Restoring
	// CanAbort reports that its new members cannot have had a quorum, so that the old cluster lacks no write.
	CanAbort bool
	// HasHistory reports that they may have had one, and that one of the hosts may have been a part of it.
	// Otherwise the data of the restore is no more than its snapshot.
	HasHistory bool

	// moved reports that a host has moved its old data aside. cluster is the ID of the new cluster, if a host has it.
	moved   bool
	cluster string
	// outdated has a line for each restore that the cluster with the ID successor has outlived, and aborted
	// for each of those that was given up.
	outdated, aborted, successor string
}

// Blocks reports whether the operation must be finished or undone before any other.
func (s State) Blocks() bool { return s.Phase == Switching || s.Phase == Disrupted }

// Is reports whether an operation is in a phase.
func (s State) Is(o Operation, p Phase) bool { return s.Operation == o && s.Phase == p }

// Of returns the state of a cluster. It accepts the records of all releases.
func Of(hosts []Host) State {
	current, outdated, successor := withoutOutdated(hosts)
	s := ofCurrent(current)
	s.outdated, s.successor = outdated, successor
	for _, h := range hosts {
		s.aborted += h.Record.Aborted + "\n"
	}
	return s
}

func ofCurrent(hosts []Host) State {
	if s := ofRestore(hosts); s.Phase != None {
		return s
	}
	if s := ofAdoption(hosts); s.Phase != None {
		return s
	}
	if slices.ContainsFunc(hosts, func(h Host) bool { return h.WorkingBytes > 0 }) {
		return State{Phase: Preparing}
	}
	return State{}
}
