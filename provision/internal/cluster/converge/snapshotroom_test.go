package converge

import (
	"fmt"
	"testing"
)

func TestFittingSnapshots(t *testing.T) {
	const gib = 1 << 30
	for name, c := range map[string]struct {
		freeGiB          int
		dataMount, saved string
		encrypted        bool
		want             int64
	}{
		"a disk of their own":   {freeGiB: 10, dataMount: "/", want: 9},
		"old ones make room":    {freeGiB: 10, dataMount: "/", saved: fmt.Sprintf("%d\n%d\n", gib, gib), want: 11},
		"the encrypted copy":    {freeGiB: 10, dataMount: "/", encrypted: true, want: 8},
		"half beside the data":  {freeGiB: 10, dataMount: "/large disk", want: 5},
		"the member needs room": {freeGiB: 2, dataMount: "/large disk", want: 0},
	} {
		disk, err := parseSnapshotDisk(fmt.Sprintf("/dev/b 99999999 1 %d 9%% /large disk\n/dev/a 9 1 8 9%% %s\n%s",
			c.freeGiB<<20, c.dataMount, c.saved))
		if got := disk.fitting(gib, c.encrypted); err != nil || got != c.want {
			t.Errorf("%s: %d fit, want %d; error %v", name, got, c.want, err)
		}
	}
	if _, err := parseSnapshotDisk("/dev/a 9 1 8 9% /\n"); err == nil {
		t.Error("a failed df counts as an answer")
	}
}
