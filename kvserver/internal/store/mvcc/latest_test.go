package mvcc

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestLatest compares the table with a map. It may forget keys, but what it knows is what was set last.
func TestLatest(t *testing.T) {
	const keys = 5000
	for _, most := range []int{1 << 10, 1 << 16} {
		l, last := newLatest(most), map[string]Record{}
		random := rand.New(rand.NewPCG(3, 4))
		for i := range 50_000 {
			key := fmt.Sprint("key-", random.IntN(keys))
			r := Record{CreateRevision: int64(i), ModRevision: int64(i + 1), Version: int64(1 + random.IntN(9)), Lease: int64(random.IntN(2))}
			raw := r.append(nil)
			if random.IntN(4) == 0 {
				r, raw = Record{}, nil
			}
			if err := l.set(key, raw); err != nil {
				t.Fatal(err)
			}
			last[key] = r
			if _, _, ok := l.get([]byte(key)); !ok {
				t.Fatalf("%s is not known after it was set", key)
			}
		}
		if len(l.slots) > most {
			t.Errorf("%d slots, at most %d are allowed", len(l.slots), most)
		}
		known := 0
		for key, want := range last {
			got, size, ok := l.get([]byte(key))
			if !ok {
				continue
			}
			known++
			if size != want.size() || got.CreateRevision != want.CreateRevision || got.ModRevision != want.ModRevision || got.Version != want.Version || got.Lease != want.Lease {
				t.Errorf("%s: %+v, %d bytes; want %+v", key, got, size, want)
			}
		}
		if want := min(keys, most) * 9 / 10; known < want {
			t.Errorf("%d of %d keys are known in a table for %d", known, keys, most)
		}
	}
}
