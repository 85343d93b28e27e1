package mvcc

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// blobValue is the size from which a record is stored in a blob file. Merges of tables then
	// move only a reference. Smaller records are cheaper to move than to look up.
	blobValue = 2 << 10
	// A merge copies the values of a table that would refer to more than blobDepth files, and to more than one for each
	// blobShare of the store. Without a limit, each flush could leave a file with a single value forever.
	blobDepth, blobShare = 512, 1 << 20
	// Pebble rewrites blob files while more than this share of their values is unused.
	usualGarbage, reclaimedGarbage = 0.4, 0.02
	// rewritePatience is how long reclaim waits for the next rewrite. Pebble prefers merges of tables,
	// and may never find time for it.
	rewritePatience = 30 * time.Second
	rewritePoll     = 20 * time.Millisecond
)

// blobs decides how Pebble's blob files are written and rewritten.
type blobs struct {
	loading    bool         // see Options.Loading
	inUse      atomic.Int64 // bytes of the store at its last commit
	reclaiming atomic.Int32
	rewrites   atomic.Uint64 // that have ended
}

func (b *blobs) policy() pebble.ValueSeparationPolicy {
	policy := pebble.ValueSeparationPolicy{
		Enabled: true, MinimumSize: blobValue, TargetGarbageRatio: usualGarbage,
		MaxBlobReferenceDepth: max(blobDepth, int(b.inUse.Load()/blobShare)),
		// No file is too young, even after the clock was set back.
		RewriteMinimumAge: -100 * 365 * 24 * time.Hour,
	}
	if b.loading || b.inUse.Load() == 0 { // Pebble begins to merge before the size is read
		policy.MaxBlobReferenceDepth = math.MaxInt32
	}
	if b.reclaiming.Load() > 0 {
		policy.TargetGarbageRatio = reclaimedGarbage
	}
	return policy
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
	seen, since := b.rewrites.Load(), time.Now()
	for last := seen + db.Metrics().BlobFiles.LiveCount; seen < last && time.Since(since) < rewritePatience; {
		files := db.Metrics().BlobFiles
		if float64(files.ReferencedValueSize) >= (1-2*reclaimedGarbage)*float64(files.ValueSize) {
			break
		}
		select {
		case <-time.After(rewritePoll): // new values lower the share without an event
		case <-ctx.Done():
			return ctx.Err()
		}
		if now := b.rewrites.Load(); now != seen {
			seen, since = now, time.Now()
		}
	}
	return nil
}
