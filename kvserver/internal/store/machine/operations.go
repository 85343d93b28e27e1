package machine

import (
	"sync/atomic"

	"muster/kvserver/internal/store/mvcc"
)

// Operations counts the operations on keys since the machine was opened: writes when
// they are applied, reads when this member serves them.
type Operations struct {
	Puts, Deletes, Ranges, Txns atomic.Int64
	Stalls                      mvcc.Stalls
}
