package mvcc

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// blobValue is the size from which a record is stored in a blob file. Merges of tables then
	// move only a reference. Smaller records are cheaper to move than to look up.
	blobValue = 2 << 10
	// blobDepth is how many blob files a table may refer to before a merge copies its values into a
	// new one. Without a limit, each flush could leave a file with a single value forever.
	blobDepth = 512
	// Pebble rewrites blob files while more than this share of their values is unused.
	usualGarbage, reclaimedGarbage = 0.4, 0.02
)

// blobs decides how Pebble's blob files are written and rewritten.
type blobs struct {
	reclaiming atomic.Int32
	rewritten  atomic.Pointer[chan struct{}] // closed when a rewrite ends
}

func (b *blobs) policy() pebble.ValueSeparationPolicy {
	policy := pebble.ValueSeparationPolicy{
		Enabled: true, MinimumSize: blobValue, MaxBlobReferenceDepth: blobDepth, TargetGarbageRatio: usualGarbage,
		// No file is too young, even after the clock was set back.
		RewriteMinimumAge: -100 * 365 * 24 * time.Hour,
	}
	if b.reclaiming.Load() > 0 {
		policy.TargetGarbageRatio = reclaimedGarbage
	}
	return policy
}

func (b *blobs) rewriteEnded() {
	next := make(chan struct{})
	if waiting := b.rewritten.Swap(&next); waiting != nil {
		close(*waiting)
	}
}

// nextRewrite returns a channel that is closed when the next rewrite ends.
func (b *blobs) nextRewrite() <-chan struct{} {
	first := make(chan struct{})
	b.rewritten.CompareAndSwap(nil, &first)
	return *b.rewritten.Load()
}

// reclaim calls merge, which must end with a flush or a merge of tables, because only then Pebble
// looks for work. It returns when almost no unused values are left. Writes keep making more, so it
// waits at most for one rewrite of each file.
func (b *blobs) reclaim(ctx context.Context, db *pebble.DB, merge func() error) error {
	b.reclaiming.Add(1)
	defer b.reclaiming.Add(-1)
	if err := merge(); err != nil {
		return err
	}
	for range db.Metrics().BlobFiles.LiveCount {
		rewritten := b.nextRewrite()
		files := db.Metrics().BlobFiles
		if float64(files.ValueSize-files.ReferencedValueSize) <= 2*reclaimedGarbage*float64(files.ValueSize) {
			break
		}
		select {
		case <-rewritten:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
