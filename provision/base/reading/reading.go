// Package reading has the result of one check of a host, a member or the workstation. Its value is private, so
// that no caller can take the zero value of a failed check for an answer by accident.
package reading

import (
	"errors"
	"fmt"
)

type state string

const (
	notAsked state = ""
	present  state = "present"
	absent   state = "absent"
	failed   state = "failed"
)

// Reading is present, absent, failed or not asked. Only the first two are evidence. The zero Reading is not asked.
type Reading[T any] struct {
	state state
	value T
	// reason says why there is no value.
	reason error
}

// absence is an error which proves that the subject of a reading does not exist.
type absence struct{ error }

func (a absence) Unwrap() error { return a.error }

// Absent returns an error which proves that the subject of a reading does not exist. The arguments are those of fmt.Errorf.
func Absent(format string, args ...any) error { return absence{fmt.Errorf(format, args...)} }

// IsAbsent reports whether an error comes from Absent.
func IsAbsent(err error) bool {
	_, is := errors.AsType[absence](err)
	return is
}

// Of returns the reading for the results of a call.
func Of[T any](value T, err error) Reading[T] {
	switch {
	case err == nil:
		return Reading[T]{state: present, value: value}
	case IsAbsent(err):
		return Reading[T]{state: absent, reason: err}
	}
	return Reading[T]{state: failed, reason: err}
}

// Value returns a present reading.
func Value[T any](value T) Reading[T] { return Of(value, nil) }

// Without returns a failed reading, or an absent one for an error of Absent.
func Without[T any](err error) Reading[T] {
	var none T
	return Of(none, err)
}

// Skipped returns a reading that was not taken, for a reason that another reading reports.
func Skipped[T any](reason error) Reading[T] { return Reading[T]{reason: reason} }

// Get returns the value, and whether there is one.
func (r Reading[T]) Get() (value T, isPresent bool) { return r.value, r.state == present }

// Is reports whether there is a value, and it meets a condition.
func (r Reading[T]) Is(condition func(T) bool) bool { return r.state == present && condition(r.value) }

// OrZero is for a caller that does the same without a value, such as leaving a field of a report empty. The rules of
// package diagnosis must not use it.
func (r Reading[T]) OrZero() T { return r.value }

// Present reports whether there is a value.
func (r Reading[T]) Present() bool { return r.state == present }

// Absent reports whether the subject is known not to exist.
func (r Reading[T]) Absent() bool { return r.state == absent }

// Failed reports whether the check has failed.
func (r Reading[T]) Failed() bool { return r.state == failed }

// Asked reports whether the check was made.
func (r Reading[T]) Asked() bool { return r.state != notAsked }

// Known reports whether the reading is evidence.
func (r Reading[T]) Known() bool { return r.state == present || r.state == absent }

// Err returns the error of a failed reading, or nil.
func (r Reading[T]) Err() error {
	if r.state != failed {
		return nil
	}
	return r.reason
}

// Reason says why there is no value. It is empty if there is one, or nobody has asked.
func (r Reading[T]) Reason() string {
	if r.reason == nil {
		return ""
	}
	return r.reason.Error()
}

// FailedFor reports whether the check has failed for a cause.
func (r Reading[T]) FailedFor(cause Cause) bool { return errors.Is(r.Err(), cause) }
