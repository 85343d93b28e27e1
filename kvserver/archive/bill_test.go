package archive_test

import (
	"flag"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

var hours = flag.Int("archive.hours", 2, "simulated time of TestBill")

// bill counts what a hosted store charges for.
type bill struct{ writes, lists, reads, bytesIn, bytesOut atomic.Int64 }

func (b *bill) requests() int64 { return b.writes.Load() + b.lists.Load() + b.reads.Load() }

func (b *bill) counting(store http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method != http.MethodGet:
			b.writes.Add(1)
		case r.URL.RawQuery != "":
			b.lists.Add(1)
		default:
			b.reads.Add(1)
		}
		b.bytesIn.Add(r.ContentLength)
		store.ServeHTTP(countedResponse{w, &b.bytesOut}, r)
	})
}

type countedResponse struct {
	http.ResponseWriter
	bytes *atomic.Int64
}

func (c countedResponse) Unwrap() http.ResponseWriter { return c.ResponseWriter }

func (c countedResponse) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	return c.ResponseWriter.Write(p)
}

// TestBill counts the requests of a leader with the default settings and a write in every interval.
// docs/backup-restore.md has its figures.
func TestBill(t *testing.T) {
	s := newSimulation(t)
	s.every, s.keep = 10*time.Second, 7*day
	s.elect()
	b, intervals := &s.store.bill, *hours*360
	var plain, unchecked, longest int
	for range intervals {
		requests, lists := b.requests(), b.lists.Load()
		s.run(1, s.every-time.Second) // the write takes a second
		if b.requests()-requests <= 2 {
			plain++
		}
		if unchecked++; b.lists.Load() > lists {
			longest, unchecked = max(longest, unchecked), 0
		}
	}
	if plain < intervals*3/4 {
		t.Errorf("only %d of %d intervals need no more than 2 requests", plain, intervals)
	}
	t.Logf("longest time without a list: %v", time.Duration(longest)*s.every)
	for _, row := range []struct {
		name  string
		count *atomic.Int64
		limit float64 // in an interval
	}{{"writes", &b.writes, 2.03}, {"lists", &b.lists, 0.4}, {"reads", &b.reads, 0.1}, {"bytes to the store", &b.bytesIn, 4000}, {"bytes from the store", &b.bytesOut, 20000}} {
		each := float64(row.count.Load()) / float64(intervals)
		t.Logf("%-20s %9.3f in an interval, %11.0f in 30 days", row.name, each, each*float64(30*day/s.every))
		if each > row.limit {
			t.Errorf("%s: more than %v in an interval", row.name, row.limit)
		}
	}
}

func TestLostObjectIsNoticedInSmallPages(t *testing.T) {
	s := newSimulation(t)
	s.store.fault.Store(smallPages)
	s.run(20, 0)
	s.mustHave(1, "/snapshot-")
	s.store.remove(s.store.find("/log-")[10].Key)
	s.run(int(checkPause/time.Second), 0)
	s.mustHave(2, "/snapshot-")
	s.mustRestore(time.Time{}, s.model)
}

// A leader whose machine was set back with its memory believes in an earlier end of the backup.
func TestLeaderWithOldMemoryReadsTheHeadFirst(t *testing.T) {
	s := newSimulation(t)
	s.run(2, 0)
	earlier := s.step
	s.elect()
	s.run(1, 0)
	s.store.disconnect()
	s.step = earlier
	s.run(1, 0)
	s.mustHave(3, "/log-")
	for _, log := range s.store.find("/log-") {
		s.mustHave(1, "/log-"+strings.Split(log.Key, "-")[1])
	}
}
