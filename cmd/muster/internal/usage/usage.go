// Package usage marks the errors for which muster exits with 2: an invalid command line, or an
// invalid file named in it.
package usage

import "errors"

type invalid struct {
	error
	hint string
}

// Error marks an error, and adds the hint that says how to correct it.
func Error(err error, hint string) error { return &invalid{err, hint} }

func (e *invalid) Unwrap() error { return e.error }

// Hint says how to correct the error.
func (e *invalid) Hint() string { return e.hint }

// Is reports whether an error, or one that it wraps, is marked.
func Is(err error) bool {
	var marked *invalid
	return errors.As(err, &marked)
}
