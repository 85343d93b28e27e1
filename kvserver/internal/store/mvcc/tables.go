package mvcc

import (
	"bytes"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// largeVersion is from which average size on the values of old versions are stored apart. Reads need not
	// pass by them then. But Pebble keeps them in memory while it writes a table, which takes more time than
	// passing by small ones.
	largeVersion = 512 // bytes
	// versionsMeasured is about how many of the last versions count.
	versionsMeasured = 10_000
)

// tables decides how Pebble's tables are written.
type tables struct {
	bytes, versions int64 // written lately; for the goroutine of the Writers
	large           atomic.Bool
}

// measure notes the size of versions that were written.
func (t *tables) measure(bytes, versions int64) {
	t.bytes += bytes
	t.versions += versions
	for t.versions > versionsMeasured {
		t.bytes, t.versions = t.bytes/2, t.versions/2
	}
	t.large.Store(t.bytes > t.versions*largeVersion)
}

// policy ends a table where the versions, the sums with the records of this package, the numbers, or the history end. New history
// follows the old, but a table that also has versions overlaps all of it, and merging them would write all of it again. The
// same is true of versions of ascending keys, and the records that every table has.
func (t *tables) policy(start []byte) (policy pebble.SpanPolicy, end []byte, _ error) {
	policy.DisableValueSeparationBySuffix = !t.large.Load()
	for _, prefix := range []byte{versionPrefix, metaPrefix, numbersPrefix, historyPrefix} {
		if end := []byte{prefix + 1}; bytes.Compare(start, end) < 0 {
			return policy, end, nil
		}
	}
	return policy, nil, nil
}
