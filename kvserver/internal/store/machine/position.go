//go:build !plant_applied_apart

package machine

import "muster/kvserver/internal/store/mvcc"

// keepPosition is a function of its own because a build tag replaces it with a faulty
// one, which the fault tests must detect.
func keepPosition(_ *mvcc.Store, w *mvcc.Writer, p Position) error { return putPosition(w.Batch(), p) }
