package timing

import (
	"testing"
	"time"
)

func at(ms int) time.Time { return time.UnixMilli(int64(ms)) }

func TestBusyDiskIsNotSlow(t *testing.T) {
	var syncs Operations
	for i := range 100 {
		syncs.End(at(10*i), at(10*i+10))
	}
	syncs.End(at(1000), at(1100))
	if median, n := syncs.Median(Kept, at(0)); median != 10*time.Millisecond || n != Kept {
		t.Errorf("median %v of %d", median, n)
	}
	if _, n := syncs.Median(Kept, at(1100)); n != 0 {
		t.Errorf("%d outdated samples", n)
	}
	if syncs.Dominate(50*time.Millisecond, at(700), at(1100)) {
		t.Error("short syncs explain a wait")
	}
	syncs.Begin(at(1100))
	if !syncs.Dominate(50*time.Millisecond, at(700), at(1400)) {
		t.Error("a long and a hanging sync explain no wait")
	}
}

func TestTrailIsBoundedAndNeverExaggerates(t *testing.T) {
	var trail Trail
	const last = 5000
	for i := range last + 1 {
		trail.Reach(uint64(i), at(i))
	}
	for _, index := range []int{10, 3000, 4900, last - 1, last} {
		exact := time.Duration(max(0, last-index-1)) * time.Millisecond
		if got := trail.Behind(uint64(index), at(last)); got > exact || got < exact*9/10 || len(trail.marks) > maxMarks {
			t.Errorf("index %d is %v behind with %d marks, want about %v", index, got, len(trail.marks), exact)
		}
	}
}
