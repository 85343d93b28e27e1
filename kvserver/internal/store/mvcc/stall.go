package mvcc

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// stallLogEvery is the shortest time between two log lines about stalls.
const stallLogEvery = time.Minute

// Stalls counts how often and how long writes have waited for a flush or a merge of Pebble.
type Stalls struct{ Count, Nanoseconds atomic.Int64 }

// stallWatch gets the events of one store.
type stallWatch struct {
	total *Stalls
	log   *slog.Logger

	mu            sync.Mutex
	began, logged time.Time
}

func (w *stallWatch) begin(reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.began = time.Now()
	count := w.total.Count.Add(1)
	if w.began.Sub(w.logged) >= stallLogEvery {
		w.logged = w.began
		// Pebble holds its lock, and the log may be on the slow disk.
		go w.log.Warn("writes wait for the database", "reason", reason, "stalls", count, "hint",
			"write less, or give the member a faster disk or more CPUs")
	}
}

func (w *stallWatch) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.total.Nanoseconds.Add(int64(time.Since(w.began)))
}
