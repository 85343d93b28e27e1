package provision

import (
	"muster/pki"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/journal"
	"muster/provision/internal/operation/adoption"
	"muster/provision/internal/operation/apply"
	"muster/provision/internal/operation/recovery"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/internal/step/preflight"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
)

// The progress and the errors of an operation.
type (
	// Event is one thing that happened during an operation.
	Event = engine.Event
	// EventKind says what an Event tells. The kinds appear in JSON output.
	EventKind = engine.Kind
	// EventDisplay says how the step of an Event is shown.
	EventDisplay = engine.Display
	// Reporter receives events from several goroutines at once.
	Reporter = engine.Reporter
	// StepError is the failure of one step, on one host or, with Host empty, of the cluster as a whole.
	StepError = engine.Error
	// StepErrors are the failures that ended a run, at most one for each host.
	StepErrors = engine.Errors
	// PreflightError holds every problem that was found before the first change.
	PreflightError = preflight.Error
	// PreflightProblem is one reason not to begin.
	PreflightProblem = preflight.Problem
)

// The kinds of events.
const (
	EventStarted  = engine.Started  // a step began on a host
	EventDone     = engine.Done     // a step ended on a host
	EventChanged  = engine.Changed  // something was changed
	EventNote     = engine.Note     // something worth telling
	EventWarning  = engine.Warning  // something that may be wrong and does not stop the operation
	EventFailed   = engine.Failed   // a step failed on a host
	EventProgress = engine.Progress // how far a long transfer is, at most once a second
)

var (
	// ErrLocal is what errors.Is finds in a failure of the workstation.
	ErrLocal = engine.ErrLocal
	// ErrLocked is wrapped when another run holds the lock of a host.
	ErrLocked = engine.ErrLocked
	// ErrExisted is wrapped when Apply would create an empty cluster in the place of one that existed.
	ErrExisted = apply.ErrExisted
	// ErrNotNew is wrapped if Options.NewCluster is set for a cluster that exists.
	ErrNotNew = apply.ErrNotNew
)

// Adoption.
type (
	// Takeover is what an adoption is about to do, for the operator to agree to.
	Takeover = adoption.Takeover
	// TakeoverHost is one host of a Takeover.
	TakeoverHost = adoption.TakeoverHost
	// Rehearsal is the result of a move to a musterd on the workstation. Its JSON form is stable.
	Rehearsal = adoption.Rehearsal
	// UndoneError is a move that failed and was undone.
	UndoneError = adoption.UndoneError
	// Installer is the tool that has installed an etcd.
	Installer = oldetcd.Installer
)

// The installers that muster knows.
const (
	InstallerKubeadm   = oldetcd.Kubeadm
	InstallerEtcdadm   = oldetcd.Etcdadm
	InstallerKubespray = oldetcd.Kubespray
	InstallerOther     = oldetcd.Other // a person, a package, or any other program
)

// Restore and recovery.
type (
	// Loss is what a restore takes away.
	Loss = restore.Loss
	// Moves is what a restore means for other machines.
	Moves = restore.Moves
	// RestoreSource says where a snapshot comes from.
	RestoreSource = restore.Source
	// RestoreAside is a data directory that is in the way of a restore.
	RestoreAside = restore.Aside
	// RestoreInProgress is a restore that has begun to change the hosts and has not ended.
	RestoreInProgress = restore.Interrupted
	// CurrentState is the state of a cluster as one of its members knows it.
	CurrentState = restore.Current
	// NewerState is a member whose data no cluster serves, and goes further than the snapshot.
	NewerState = restore.Newer
	// FormerMember is a member that a restore or a recovery leaves behind.
	FormerMember = workstation.Member
	// RecoveryChoice is what is there to rebuild a cluster from.
	RecoveryChoice = recovery.Choice
	// RecoveryCopy is the data that a host has.
	RecoveryCopy = recovery.Copy
)

// LogEntry is one message of one host.
type LogEntry = journal.Entry

// CertificateSpec says which certificates the cluster needs.
func CertificateSpec(cluster *inventory.Cluster) pki.Spec { return desired.Certificates(cluster) }

// HostPKIDir is where the hosts of a cluster have their certificates.
func HostPKIDir(cluster *inventory.Cluster) string { return desired.PKIDir(cluster) }

// ClientFilesFrom names where clients get their certificates and unencrypted keys.
func ClientFilesFrom(cluster *inventory.Cluster) string { return restore.ClientFilesFrom(cluster) }
