package engine

import (
	"context"
	"sync"

	"muster/provision/internal/etcd/connpool"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/provision/inventory"
	"muster/provision/plan"
	"muster/provision/remote"
)

// Host is one machine during a run: a controller, or a machine with a kube-apiserver.
type Host struct {
	inventory.Host
	// CertificatesManagedElsewhere says that the certificates of this kube-apiserver machine are managed
	// elsewhere: another cluster of the inventory delivers them.
	CertificatesManagedElsewhere bool
	// Want is what the host should have. Files of certificates that do not exist yet
	// have no content.
	Want desired.Host
	// Adapt determines Want again for Facts.System. It may be nil.
	Adapt func() error
	// Remote is the connection; nil before Connect and after it failed.
	Remote *remote.Host
	Facts  actual.Facts
	// Serving is where the running member answers. It differs from Want.Member when the
	// inventory has new addresses or ports, until the member is restarted.
	Serving desired.Member
	Role    Role
	// Planned are the changes that are still to be made on the host.
	Planned []plan.Change
	// Move is set while the data is not in the directory of the inventory. Server, Want and Facts
	// then describe the directory that has it.
	Move *Move

	run *Run
	// controller is the controller on the same machine as a kube-apiserver, or nil.
	controller *Host
	lock       *heldLock
	step       string // the key of the current one, for events
	hooks      hostHooks
	recording  sync.Once
}

// Move is the directory to which the data of a member is to be moved.
type Move struct {
	To string
	// Facts describe the host with that data directory.
	Facts actual.Facts
}

// Role is what an operation does with the member of a host.
type Role int

const (
	// Stays is the role of a member that keeps its place in the cluster, or creates it.
	Stays Role = iota
	// Rolls is the role of a healthy member that is restarted while the others have a quorum.
	Rolls
	// Joins is the role of a new member of a running cluster.
	Joins
	// Replaced is the role of a dead member that makes room for a new one, which joins.
	Replaced
)

// New reports whether the host gets a member that is not in the cluster yet.
func (r Role) New() bool { return r == Joins || r == Replaced }

// Names returns the names of some hosts.
func Names(hosts []*Host) (names []string) {
	for _, h := range hosts {
		names = append(names, h.Name)
	}
	return names
}

// Unit returns the unit that runs the member.
func (h *Host) Unit() desired.Unit { return h.Want.Units[0] }

// DataDir returns the data directory of the member.
func (h *Host) DataDir() hostdata.Dir {
	return hostdata.Dir{Path: h.Want.Member.DataDir, MountPoint: h.Facts.DataIsMountPoint}
}

// Step returns the name of the step that the host is in.
func (h *Host) Step() string { return nameOf(h.step) }

// Controller returns the controller on the same machine as a kube-apiserver, or nil.
func (h *Host) Controller() *Host { return h.controller }

// Take returns the planned changes with one of the tasks and removes them from Planned.
func (h *Host) Take(tasks ...plan.Task) []plan.Change {
	var taken, left []plan.Change
	for _, c := range h.Planned {
		if c.IsOneOf(tasks) {
			taken = append(taken, c)
		} else {
			left = append(left, c)
		}
	}
	h.Planned = left
	return taken
}

// Change makes one change on the host. Every change goes through here. The
// sentence says what was changed, in the past tense.
func (h *Host) Change(ctx context.Context, sentence string, do func(context.Context) error) error {
	return h.ChangeTogether(ctx, []string{sentence}, do)
}

// ChangeTogether is Change for several changes that are made by one call.
func (h *Host) ChangeTogether(ctx context.Context, sentences []string, do func(context.Context) error) error {
	if err := h.BeforeChange(ctx); err != nil {
		return err
	}
	if h.Remote != nil { // a member that stops waits for its clients, and a changed one must pass a new handshake
		members := connpool.Through(h.Remote)
		members.Reset()
		defer members.Reset()
	}
	if err := do(ctx); err != nil {
		return err
	}
	for _, sentence := range sentences {
		h.Changed(sentence)
	}
	return nil
}

// ChangeByScript makes one change with one script, run as root.
func (h *Host) ChangeByScript(ctx context.Context, sentence string, c remote.Command) error {
	return h.Change(ctx, sentence, func(ctx context.Context) error {
		_, err := h.Remote.Run(ctx, c)
		return err
	})
}

// Scripted is a change that a script without input makes as root.
type Scripted struct {
	Sentence string
	Command  remote.Command
}

// ChangeByScripts makes changes in their order and in one session, until one fails.
func (h *Host) ChangeByScripts(ctx context.Context, changes []Scripted) error {
	if len(changes) == 0 {
		return nil
	}
	var commands []remote.Command
	for _, c := range changes {
		commands = append(commands, c.Command)
	}
	return h.ChangeTogether(ctx, nil, func(ctx context.Context) error {
		done, err := h.Remote.RunAll(ctx, commands)
		for _, c := range changes[:done] {
			h.Changed(c.Sentence)
		}
		return err
	})
}

// Changed reports and counts a change that a larger command has made.
func (h *Host) Changed(sentence string) {
	h.run.changes.Add(1)
	h.run.Report(Changed, h.step, h.Name, sentence)
}

// Warn reports a problem that does not stop the operation.
func (h *Host) Warn(text string) { h.run.Report(Warning, h.step, h.Name, text) }

// Note reports a fact about the host.
func (h *Host) Note(text string) { h.run.Report(Note, h.step, h.Name, text) }

// NoteDetail is Note with Event.Detail.
func (h *Host) NoteDetail(text string) {
	e := newEvent(Note, h.step, h.Name, text)
	e.Detail = true
	h.run.Reporter.Report(e)
}
