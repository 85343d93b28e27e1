package archive

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"muster/provision/base/scratch"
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

// Changes returns the changes of a key in a history, or in all if that is empty. With a time, it
// begins at the last snapshot before that time.
// It sets Change.Related for the other keys that match a regular expression, unless that is empty.
func (r Reader) Changes(ctx context.Context, key, related, history string, since time.Time) (all []KeyChanges, err error) {
	dir, remove, err := scratch.Dir(scratch.OnDisk(), "muster-changes-")
	if err != nil {
		return nil, err
	}
	defer remove()
	flags := []string{"--key", key, "--history", history}
	if related != "" {
		flags = append(flags, "--related", related)
	}
	if !since.IsZero() {
		flags = append(flags, "--at", since.Format(time.RFC3339Nano))
	}
	file := filepath.Join(dir, "changes.json")
	if err := r.run(ctx, new(any), flags, "changes", file); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil {
		return nil, fmt.Errorf("read the changes of the key: %w", err)
	}
	return all, nil
}
