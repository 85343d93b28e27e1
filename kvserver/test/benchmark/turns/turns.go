// Package turns runs measurements in alternating parts. A machine is faster in one minute than in the next, so only
// parts that follow each other can be compared.
package turns

import (
	"errors"
	"iter"
)

// ErrStopped is what pass returns after another measurement has failed.
var ErrStopped = errors.New("another measurement failed")

// Run runs the measurements. Only one runs at a time, until it calls pass or ends; then the next one continues. The
// first error ends all of them.
func Run(measurements ...func(pass func() error) error) error {
	var failed error
	var left []func() (struct{}, bool)
	for _, measure := range measurements {
		next, stop := iter.Pull(func(yield func(struct{}) bool) {
			err := measure(func() error {
				if !yield(struct{}{}) {
					return ErrStopped
				}
				return nil
			})
			if failed == nil {
				failed = err
			}
		})
		defer stop()
		left = append(left, next)
	}
	for len(left) > 0 && failed == nil {
		next := left[0]
		left = left[1:]
		if _, more := next(); more {
			left = append(left, next)
		}
	}
	return failed
}
