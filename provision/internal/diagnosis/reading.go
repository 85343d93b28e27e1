package diagnosis

import (
	"errors"

	"muster/provision/hint"
)

// State says what has become of a reading.
type State string

// Only Present and Absent are evidence.
const (
	NotAsked State = ""
	Present  State = "present"
	Absent   State = "absent"
	Failed   State = "failed"
)

// Reading is the result of one question. Value is zero unless it is Present.
type Reading[T any] struct {
	State State `json:",omitzero"`
	Value T     `json:",omitzero"`
	// Error says why it has failed, or what shows that it is absent. Hint is the fix, if one is known.
	Error, Hint string `json:",omitzero"`
	// NoLogin has the parts of Error, if muster could not log in.
	NoLogin NoLogin `json:"-"`
}

// NoLogin is an SSH server to which muster could not log in. Hosts that fail in the same way have the same Cause.
type NoLogin struct{ Server, Cause string }

// Err returns the error of a failed reading, or nil.
func (r Reading[T]) Err() error {
	if r.State != Failed {
		return nil
	}
	return hint.Add(errors.New(r.Error), r.Hint)
}

// known reports whether the reading is evidence.
func (r Reading[T]) known() bool { return r.State == Present || r.State == Absent }
