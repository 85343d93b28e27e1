//go:build plant_applied_apart

package machine

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"muster/kvserver/internal/store/mvcc"
)

// keepPosition writes the position by itself, and now and then only.
func keepPosition(store *mvcc.Store, _ *mvcc.Writer, p Position) error {
	if p.Index%16 != 0 {
		return nil
	}
	batch := store.DB().NewBatch()
	return errors.Join(putPosition(batch, p), batch.Commit(pebble.NoSync))
}
