package reading

import (
	"encoding/json"
	"errors"

	"muster/provision/hint"
)

// recorded is a Reading in the debug log, from which tests replay it.
type recorded[T any] struct {
	State       state   `json:",omitzero"`
	Value       T       `json:",omitzero"`
	Error, Hint string  `json:",omitzero"`
	Causes      []Cause `json:",omitzero"`
}

// MarshalJSON keeps the text, the hint and the causes of the error.
func (r Reading[T]) MarshalJSON() ([]byte, error) {
	return json.Marshal(recorded[T]{State: r.state, Value: r.value, Error: r.Reason(), Hint: hint.Of(r.reason), Causes: causesOf(r.reason)})
}

// UnmarshalJSON reads the result of MarshalJSON.
func (r *Reading[T]) UnmarshalJSON(text []byte) error {
	var from recorded[T]
	if err := json.Unmarshal(text, &from); err != nil {
		return err
	}
	*r = Reading[T]{state: from.State, value: from.Value}
	if from.Error != "" || from.State == failed {
		r.reason = Because(hint.Add(errors.New(from.Error), from.Hint), from.Causes...)
	}
	return nil
}
