package mvcc

import (
	"context"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// reclaimSlack is how much unused disk space is left alone.
const reclaimSlack = 64 << 20

// DiskUsage is the size of the store's files in bytes, without files that are being
// written or that will be deleted when the current reads have ended.
func (s *Store) DiskUsage() int64 {
	m := s.db.Metrics()
	// BlobFiles.Local lacks the files that existed when the store was opened.
	return int64(m.Table.Local.LiveSize + m.BlobFiles.LiveSize)
}

// Reclaim frees the disk space of purged versions. It rewrites the files that
// contain such data, which may be all files. Reads and writes continue in the
// meantime.
func (s *Store) Reclaim(ctx context.Context) error {
	removed := s.removed.Load()
	merge := func() error {
		// Deleting a key that never exists gives the merge something to flush.
		if err := s.db.Delete(metaKey(""), pebble.NoSync); err != nil {
			return err
		}
		// Every key begins with a letter.
		return s.db.Compact(ctx, []byte{0}, []byte{0xff}, true)
	}
	if err := s.files.blobs.reclaim(ctx, s.db, merge); err != nil {
		return fmt.Errorf("free unused disk space: %w", err)
	}
	s.points.clear()
	s.reclaimed.Store(removed)
	removedMeanwhile := s.removed.Load() - removed
	s.uncharged.Store(max(s.DiskUsage()-s.InUse()-removedMeanwhile, 0))
	return nil
}

// ReclaimWhenWorthwhile is Reclaim if more than half of the disk space is unused.
// Pebble itself merges files only to speed up reads, and keeps the space of deleted
// data while there are few writes.
func (s *Store) ReclaimWhenWorthwhile(ctx context.Context) error {
	removed := s.removed.Load()
	if s.reclaimed.Swap(removed) == removed {
		return nil // nothing was removed since the last call
	}
	// The owner need not charge all of its keys, so that the files may never
	// become as small as InUse.
	if used := s.InUse() + s.uncharged.Load(); s.DiskUsage() <= 2*used+s.slack {
		return nil
	}
	return s.Reclaim(ctx)
}
