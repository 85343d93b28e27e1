package archive

import (
	"time"
)

// The kinds of a Change.
const (
	Exists  = "exists" // in the first state of a span
	Created = "created"
	Changed = "changed"
	Deleted = "deleted"
)

// Change is a write or the deletion of a key.
type Change struct {
	Time     time.Time `json:"time"`
	Revision int64     `json:"revision"`
	Kind     string    `json:"kind"`
	Size     int       `json:"size"`
	// Value is nil for the old changes of a large key that changes often.
	Value []byte `json:"value,omitempty"`
	// Related is what happened to the related keys between this change and the next.
	Related Activity `json:"related,omitzero"`
}

// Activity says when keys were created and deleted. A time is zero if none was.
type Activity struct {
	LastCreation  time.Time `json:"lastCreation,omitzero"`
	FirstDeletion time.Time `json:"firstDeletion,omitzero"`
	LastDeletion  time.Time `json:"lastDeletion,omitzero"`
}

// KeyChanges are the changes of a key within one span.
type KeyChanges struct {
	History string    `json:"history"`
	From    time.Time `json:"from"`
	To      time.Time `json:"to"`
	Changes []Change  `json:"changes"`
	// Stopped says why the changes after To are unknown, if the history went on.
	Stopped string `json:"stopped,omitempty"`
}
