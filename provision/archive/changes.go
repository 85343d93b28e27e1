package archive

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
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
}

// KeyChanges are the changes of a key within one span.
type KeyChanges struct {
	History string    `json:"history"`
	From    time.Time `json:"from"`
	To      time.Time `json:"to"`
	Changes []Change  `json:"changes"`
}

// Changes returns the changes of a key in a history, or in all if that is empty. With a time, it
// begins at the last snapshot before that time.
func (r Reader) Changes(ctx context.Context, key, history string, since time.Time) (all []KeyChanges, err error) {
	dir, err := os.MkdirTemp("", "muster-changes-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // what is left is in the directory for temporary files
	flags := []string{"--key", key, "--history", history}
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
