package engine

import (
	"errors"
	"fmt"
)

// Error is the failure of one step, on one host or, with Host empty, of the
// cluster as a whole.
type Error struct {
	Step string
	Host string
	Err  error

	key string // of the step
}

func failure(step, host string, err error) *Error {
	return &Error{Step: nameOf(step), Host: host, Err: err, key: step}
}

func (e *Error) Error() string { return fmt.Sprintf("%s: %v", e.Attempted(), e.Err) }
func (e *Error) Unwrap() error { return e.Err }

// Errors are the failures that ended a run, at most one for each host.
type Errors []*Error

func (e Errors) Error() string {
	if len(e) == 1 {
		return e[0].Error()
	}
	text := fmt.Sprintf("%d hosts failed", len(e))
	for _, one := range e {
		text += "\n  " + one.Error()
	}
	return text
}

// Unwrap lets errors.As and errors.Is look into every failure.
func (e Errors) Unwrap() []error {
	out := make([]error, len(e))
	for i, one := range e {
		out[i] = one
	}
	return out
}

var (
	// ErrLocal is what errors.Is finds in a failure of the workstation. No host has more
	// to say about it.
	ErrLocal = errors.New("failed on the workstation")
	// ErrDeclined is returned when the operator does not confirm.
	ErrDeclined = errors.New("nothing was removed")
)

type localError struct{ error }

func (e *localError) Unwrap() []error { return []error{e.error, ErrLocal} }

// Local marks an error as a failure of the workstation. The text stays the same.
func Local(err error) error { return &localError{err} }

type hostError struct {
	host string
	error
}

func (e *hostError) Unwrap() error { return e.error }

// OnHost marks an error inside a Once step as the failure of one host. The text stays
// the same.
func OnHost(host string, err error) error { return &hostError{host, err} }

// HostOf returns the host that OnHost has named; empty for none.
func HostOf(err error) string {
	if on, ok := errors.AsType[*hostError](err); ok {
		return on.host
	}
	return ""
}
