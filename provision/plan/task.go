package plan

import "slices"

// Task says how the installer makes a change on a host. Whoever reads a plan goes by its
// actions, kinds and details.
type Task int

const (
	// None is the task of a note, and of a change that is not made on a host.
	None Task = iota
	CreateGroup
	CreateUser
	MakeDirectory
	// SetAttributes corrects the mode and the owner of a file or program.
	SetAttributes
	UploadProgram
	ImportImage
	RemoveImage
	MakeLink
	WriteFile
	// WriteUnit writes the file of the unit, after everything that the unit needs.
	WriteUnit
	EnableUnit
	WriteRecord
	StartMember
	RestartMember
	// MoveDataAside and the next two prepare the host of a dead member for a new one.
	MoveDataAside
	MakeDataDirectory
	ClearIDs
	WriteBackupUnit
	StartBackupTimer
	RemoveBackupUnit
	// WriteIDs records the verified cluster.
	WriteIDs
	// SetGuard keeps a member that has run from starting without its data.
	SetGuard
	// RetireOldData keeps etcd from starting with its data from before an adoption.
	RetireOldData
	// MoveData moves the data to another directory, and restarts the member there.
	MoveData
	// RemoveLink gives the name of a tool back to the host's own program.
	RemoveLink
	// FollowMembers gives a kube-apiserver the addresses of the members, or tells the operator to.
	FollowMembers
	// WriteBeforeMove gives a member a peer certificate for both its addresses, before any member changes its address.
	WriteBeforeMove
	// WriteAfterMove gives it the one without the former address, when the cluster has been verified.
	WriteAfterMove
	// EndRestore takes the last steps of a restore that has started its members.
	EndRestore
	// ForgetRestore removes the record of a restore that the cluster has outlived.
	ForgetRestore
)

// IsOneOf reports whether the change has one of the tasks.
func (c Change) IsOneOf(tasks []Task) bool { return slices.Contains(tasks, c.Task) }
