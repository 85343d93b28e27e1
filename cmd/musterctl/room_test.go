package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/provision/onhost/diskroom"
	"muster/provision/snapshot"
)

func TestSnapshotsLeaveRoom(t *testing.T) {
	const size, disk = 100, 2000 // 500 stay free
	for name, c := range map[string]struct {
		free       int64
		besideData bool
		recipient  string
		limits     diskLimits
		kept       int
		fails      bool
	}{
		"plenty":                       {1000, true, "", diskLimits{}, 8, false},
		"no more than they leave":      {800, true, "", diskLimits{}, 7, false},
		"a disk of their own":          {600, false, "", diskLimits{}, 8, false},
		"the encrypted copy":           {600, false, "age1", diskLimits{}, 7, false},
		"room for the store":           {100, true, "", diskLimits{}, 2, false},
		"the newest one stays":         {0, true, "age1", diskLimits{}, 8, true},
		"the share limits the number":  {600, false, "", diskLimits{percent: 40}, 5, false},
		"the share stops no snapshot":  {600, false, "", diskLimits{percent: 90}, 1, false},
		"a margin above the kubelet":   {900, false, "", diskLimits{evictsBelow: 800}, 7, false},
		"the margin stops no snapshot": {200, false, "", diskLimits{evictsBelow: 800}, 1, false},
		"the limit of the kubelet":     {199, false, "", diskLimits{evictsBelow: 800}, 8, true},
	} {
		dir := t.TempDir()
		for i := range 8 {
			m := snapshot.Manifest{Format: 1, File: fmt.Sprintf("c-20260101T00000%dZ-r1.db", i), Time: time.Unix(int64(i), 0)}
			m.Cluster, m.Size, m.SHA256 = "c", size, strings.Repeat("0", 64)
			text, err := json.Marshal(m)
			file := filepath.Join(dir, m.File)
			if err := errors.Join(err, os.WriteFile(file, make([]byte, size), 0o600), os.WriteFile(file+".json", text, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		var stopped error
		space := func(string) (diskroom.Disk, error) {
			return diskroom.Disk{Size: disk, Used: disk - c.free, Free: c.free}, nil
		}
		r := room{snapshot.Place{Dir: dir, Recipient: c.recipient}, "c", c.besideData, space, c.limits, io.Discard}
		r.watch(func(err error) { stopped = err })(0, size)
		left, err := snapshot.List(dir, "c")
		if err != nil || len(left) != c.kept || left[0].Time.Unix() != 7 || (stopped != nil) != c.fails {
			t.Errorf("%s: %d snapshots are left, want %d; errors: %v, %v", name, len(left), c.kept, stopped, err)
		}
	}
}
