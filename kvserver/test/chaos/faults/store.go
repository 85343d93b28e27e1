package faults

import (
	"context"
	"time"
)

// Store is the bucket of the continuous backup.
type Store interface {
	// Break begins the trouble that the choice selects, and says what that is.
	Break(choice uint64) (what string, repair func())
}

// Backup are the faults of a Store.
func Backup(store Store) []Kind {
	run := func(ctx context.Context, s *Scene, f Fault) error {
		what, repair := store.Break(f.Choice)
		defer repair()
		s.Happened("all", "have a backup store that "+what)
		wait(ctx, f.Length)
		return nil
	}
	return []Kind{{Name: "faulty store", Weight: 6, Shortest: time.Second, Longest: 4 * time.Second, run: run}}
}
