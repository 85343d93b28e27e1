package mvcc

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/test/support/wait"
)

// stalledDisk creates no table while it is armed, until it is given the log line about a stall.
type stalledDisk struct {
	vfs.FS
	armed  bool
	logged chan struct{}
}

func (d *stalledDisk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") && d.armed {
		<-d.logged
	}
	return d.FS.Create(name, category)
}

func (d *stalledDisk) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "writes wait for the database") {
		close(d.logged)
	}
	return len(line), nil
}

func TestWriteStallIsCountedAndLogged(t *testing.T) {
	disk, stalls := &stalledDisk{FS: vfs.NewMem(), logged: make(chan struct{})}, &Stalls{}
	store, err := Open("kv", Options{FS: disk, MemTableBytes: 256 << 10, Stalls: stalls, Logger: slog.New(slog.NewTextHandler(disk, nil))})
	if err != nil {
		t.Fatal(err)
	}
	disk.armed = true
	wait.Closed(t, "the end of a stall", wait.Background(func() {
		for i := 0; stalls.Count.Load() == 0 && err == nil; i++ {
			err = store.DB().Set(metaKey(fmt.Sprint(i)), make([]byte, 1000), pebble.NoSync)
		}
	}))
	if err != nil || stalls.Nanoseconds.Load() == 0 {
		t.Errorf("no time is counted (%v)", err)
	}
	if err := store.Close(); err != nil {
		t.Error(err)
	}
}
