//go:build lagging_dispatcher

package watch

import (
	"math/rand/v2"
	"time"
)

// beforeDispatch lets scans of the history overtake the dispatcher, as on a busy member. The chaos
// tests build with it.
func beforeDispatch() { <-time.After(rand.N(10 * time.Millisecond)) }
