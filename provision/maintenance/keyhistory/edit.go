package keyhistory

import (
	"muster/provision/archive"
	"muster/provision/snapshot/kubeobject"
)

// beforeEdit returns the state before the last edit of an existing key. The writes of a status that follow
// an edit do not count.
func beforeEdit(spans []archive.KeyChanges) (before *Moment) {
	for _, span := range spans {
		if len(span.Changes) == 0 {
			before = nil
		}
		for i, c := range span.Changes {
			switch {
			case c.Kind != archive.Changed || kubeobject.Parse(c.Value).Deleting || i == 0:
				before = nil
			case span.Changes[i-1].Value == nil && span.Changes[i-1].Size > 0: // its value was not read
			case !kubeobject.SameDeclaration(span.Changes[i-1].Value, c.Value):
				before = &Moment{Time: between(span.Changes[i-1].Time, c.Time), History: span.History}
			}
		}
	}
	return before
}
