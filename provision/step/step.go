// Package step has the names that the operations of package provision took and returned in commit
// 537527d. The steps themselves are no longer here.
//
// Deprecated: use the packages that the aliases name.
package step

import (
	"muster/provision/adoption"
	"muster/provision/converge"
	"muster/provision/engine"
	"muster/provision/preflight"
	"muster/provision/restore"
)

// The events of an operation.
type (
	// Reporter is engine.Reporter.
	Reporter = engine.Reporter
	// Event is engine.Event.
	Event = engine.Event
	// Kind is engine.Kind.
	Kind = engine.Kind
)

// The kinds of events.
const (
	Started  = engine.Started
	Done     = engine.Done
	Changed  = engine.Changed
	Note     = engine.Note
	Warning  = engine.Warning
	Failed   = engine.Failed
	Progress = engine.Progress
)

// What an operation asks to have confirmed.
type (
	// Loss is restore.Loss.
	Loss = restore.Loss
	// Current is restore.Current.
	Current = restore.Current
	// Aside is restore.Aside.
	Aside = restore.Aside
	// Takeover is adoption.Takeover.
	Takeover = adoption.Takeover
	// TakeoverHost is adoption.TakeoverHost.
	TakeoverHost = adoption.TakeoverHost
)

// The errors of an operation.
type (
	// Error is engine.Error.
	Error = engine.Error
	// Errors is engine.Errors.
	Errors = engine.Errors
	// PreflightError is preflight.Error.
	PreflightError = preflight.Error
	// Problem is preflight.Problem.
	Problem = preflight.Problem
	// ChangedError is converge.ChangedError.
	ChangedError = converge.ChangedError
	// RolledBackError is converge.RolledBackError.
	RolledBackError = converge.RolledBackError
	// GivenBackError is adoption.GivenBackError.
	GivenBackError = adoption.GivenBackError
	// UndoneError is adoption.UndoneError.
	UndoneError = adoption.UndoneError
)

// The errors of package engine with the same names.
var (
	ErrDeclined = engine.ErrDeclined
	ErrLocal    = engine.ErrLocal
	ErrLocked   = engine.ErrLocked
)
