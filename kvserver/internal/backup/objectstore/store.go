// Package objectstore keeps named objects in an S3 bucket or in a directory.
package objectstore

import (
	"context"
	"errors"
	"io"
	"time"
)

// Store keeps objects by name. An object appears when it is complete.
type Store interface {
	Put(ctx context.Context, name string, content io.Reader) error
	// Get returns an error that wraps fs.ErrNotExist for an object that does not exist.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns the names of all objects in order.
	List(ctx context.Context) ([]string, error)
	// Entries returns, in order, the objects whose names have the prefix and sort behind after.
	Entries(ctx context.Context, prefix, after string) ([]Entry, error)
	// Delete deletes an object, if it exists.
	Delete(ctx context.Context, name string) error
	// RemoveUnfinished removes the uploads that killed writers have left before a time, of the
	// objects whose names are accepted.
	RemoveUnfinished(ctx context.Context, before time.Time, accept func(name string) bool) error
}

// Entry is an object in a list.
type Entry struct {
	Name string
	// Modified is by the clock of the store. It is zero if the store lists only names.
	Modified time.Time
	Size     int64
	// Version changes when the content is written again.
	Version string
}

// ErrUnavailable is wrapped by errors that say nothing about an object: the store is unreachable
// or overloaded, or does not accept the keys.
var ErrUnavailable = errors.New("the backup location is unavailable")

// unavailable is an ErrUnavailable with a text of its own.
type unavailable struct{ error }

func (u unavailable) Unwrap() []error { return []error{u.error, ErrUnavailable} }

// Names returns the names of entries.
func Names(entries []Entry) (names []string) {
	for _, e := range entries {
		names = append(names, e.Name)
	}
	return names
}
