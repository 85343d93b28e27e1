package archive_test

import (
	"flag"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"
)

var farObjects = flag.Int("archive.far", 100, "number of objects for TestFarBucket; a day has 8640")

// farBucket delays each request, and refuses those beyond a limit.
type farBucket struct {
	next  http.Handler
	delay time.Duration
	limit int

	mu                 sync.Mutex
	now, most, refused int
}

func (b *farBucket) count(by int) (allowed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.now+by > b.limit {
		b.refused++
		return false
	}
	b.now += by
	b.most = max(b.most, b.now)
	return true
}

func (b *farBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !b.count(1) {
		http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
		return
	}
	<-time.After(b.delay)
	b.count(-1)
	b.next.ServeHTTP(w, r)
}

func TestFarBucket(t *testing.T) {
	s := newSimulation(t)
	s.run(*farObjects, 0)
	restoreFrom := func(b *farBucket) {
		server := httptest.NewServer(b)
		s.store.place.Endpoint = server.URL
		begun := time.Now()
		s.mustRestore(time.Time{}, s.model)
		server.Close()
		t.Logf("%d objects at %v: %v, at most %d at once, %d refused", len(s.store.find("/log-")), b.delay, time.Since(begun), b.most, b.refused)
	}
	far := &farBucket{next: s.store, delay: 100 * time.Millisecond, limit: 40}
	if restoreFrom(far); far.most < 4 || far.refused > 0 {
		t.Error("the reader must have several requests open, and a bounded number")
	}
	strict := &farBucket{next: s.store, delay: 10 * time.Millisecond, limit: 2}
	if restoreFrom(strict); strict.refused > *farObjects/2 {
		t.Error("the reader does not slow down")
	}
}
