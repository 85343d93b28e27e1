package replica

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/disk"
	"muster/kvserver/hint"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/test/support/wait"
)

// faultyDisk is a disk whose writes fail or hang on demand.
type faultyDisk struct {
	vfs.FS
	mu   sync.Mutex
	err  error
	gate chan struct{} // nil while writes pass
}

func newFaultyDisk() *faultyDisk { return &faultyDisk{FS: vfs.Default} }

// set has every write return err, until the next set.
func (d *faultyDisk) set(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.err = err
}

// hold has every write wait until release is called.
func (d *faultyDisk) hold() (release func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	gate := make(chan struct{})
	d.gate = gate
	return sync.OnceFunc(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.gate = nil
		close(gate)
	})
}

func (d *faultyDisk) pass(path string) error {
	d.mu.Lock()
	gate, err := d.gate, d.err
	d.mu.Unlock()
	if gate != nil {
		<-gate
	}
	if err != nil {
		return &os.PathError{Op: "write", Path: path, Err: err}
	}
	return nil
}

func (d *faultyDisk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := d.pass(name); err != nil {
		return nil, err
	}
	file, err := d.FS.Create(name, category)
	return &faultyFile{file, d, name}, err
}

type faultyFile struct {
	vfs.File
	disk *faultyDisk
	name string
}

func (f *faultyFile) Write(p []byte) (int, error) {
	if err := f.disk.pass(f.name); err != nil {
		return 0, err
	}
	return f.File.Write(p)
}

func (f *faultyFile) Sync() error { return errors.Join(f.disk.pass(f.name), f.File.Sync()) }

// abandon forgets a member whose disk has failed: its process would have ended.
func (c *testCluster) abandon(i int) {
	c.t.Helper()
	if err := c.members[i].Close(); !errors.Is(err, errDiskFailed) {
		c.t.Errorf("close after a failed write: %v, want errDiskFailed", err)
	}
	c.members[i].Replica = nil
}

func (c *testCluster) awaitFailure(i int) error {
	c.t.Helper()
	select {
	case err := <-c.members[i].Failed():
		return err
	case <-time.After(patience):
		c.t.Fatalf("m%d does not stop", i)
		return nil
	}
}

// The disk of the leader is full. It stops and says why, and the others go on.
func TestFullDiskStopsTheLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	var disks []*faultyDisk
	for _, m := range c.members {
		disks = append(disks, newFaultyDisk())
		m.config.disk = disks[len(disks)-1]
	}
	c.found()
	leader := c.leader()
	c.put(leader, "before", "v")
	disks[leader].set(syscall.ENOSPC)
	go func(m *machine.Machine) { _ = m.Flush() }(c.members[leader].machine) // Pebble repeats it without end
	failure := c.awaitFailure(leader)
	for _, part := range []string{"no space left on device", "the file system /", " free)", "free disk space"} {
		if !strings.Contains(hint.Line(failure), part) {
			t.Errorf("the error lacks %q: %v", part, failure)
		}
	}
	c.abandon(leader)
	other := c.follower()
	c.put(other, "after", "w")
	if got := c.members[other].value("before"); got != "v" {
		t.Errorf("before is %q on the others", got)
	}
}

// A start on a full disk ends with an error. When there is space again, the
// same start works.
func TestStartOnAFullDisk(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name    string
		founded bool
	}{{"new member", false}, {"member with data", true}} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(t, 1)
			if test.founded {
				c.start(0)
				c.awaitReady(0)
				c.put(0, "k", "v")
				c.stop(0)
			}
			full := newFaultyDisk()
			full.set(syscall.ENOSPC)
			c.members[0].config.disk = full
			if err := c.tryStart(0); !errors.Is(err, syscall.ENOSPC) || !strings.Contains(hint.Line(err), "free disk space") {
				t.Fatalf("the error is %v", err)
			}
			// The files of the failed start are open until its process ends.
			dir := filepath.Join(t.TempDir(), "m0")
			if err := os.CopyFS(dir, os.DirFS(c.members[0].config.Dir)); err != nil {
				t.Fatal(err)
			}
			c.members[0].config.Dir = dir
			full.set(nil)
			c.start(0)
			c.awaitReady(0)
			if got := c.members[0].value("k"); test.founded && got != "v" {
				t.Errorf("k is %q", got)
			}
		})
	}
}

// A snapshot is restored onto a disk that is too small for it.
func TestRestoreOnAFullDisk(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	full := newFaultyDisk()
	c.members[0].config.disk = full
	c.members[0].config.Restore = &Restore{Snapshot: "x", Build: func(_ context.Context, dir string, options machine.Options) error {
		full.set(syscall.ENOSPC)
		builder, err := machine.NewBuilder(dir, options)
		if err != nil {
			return err
		}
		return builder.Finish(0)
	}}
	if err := c.tryStart(0); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("the error is %v", err)
	}
}

// A start that waits for a disk ends when it is told to.
func TestHangingStartIsInterrupted(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	slow := newFaultyDisk()
	slow.hold() // for good: a start that continued would write files while the test removes them
	c.members[0].config.disk = slow
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		_, err := Start(ctx, c.members[0].config)
		ended <- err
	}()
	cancel()
	select {
	case err := <-ended:
		if !errors.Is(err, context.Canceled) {
			t.Errorf("the error is %v", err)
		}
	case <-time.After(patience):
		t.Fatal("the start does not end")
	}
}

// A start that is interrupted and does not hang comes to its end: the member can
// then be closed in good order.
func TestInterruptedStartIsCompleted(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	started, err := Start(ctx, c.members[0].config)
	if err != nil {
		t.Fatal(err)
	}
	c.members[0].Replica = started
}

// A member whose disk has been hanging for too long ends, once it does not relay.
func TestHangingDiskStopsTheMember(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	slow := newFaultyDisk()
	c.members[0].config.disk = slow
	c.members[0].config.WriteTimeout = testElection
	const whileRelaying = 3
	var checks atomic.Int64
	c.members[0].config.Relays = func() bool { return checks.Add(1) <= whileRelaying }
	c.start(0)
	c.awaitReady(0)
	release := slow.hold()
	defer release()
	flushed := wait.Background(func() { _ = c.members[0].machine.Flush() })
	if err := c.awaitFailure(0); !strings.Contains(err.Error(), "a write to the disk has not ended for") || checks.Load() <= whileRelaying {
		t.Errorf("the error after %d checks is %v", checks.Load(), err)
	}
	release()
	wait.Closed(t, "the flush", flushed)
}

// A bit of the store changes on the disk. The member that finds out stops, and
// names the file.
func TestDamagedStoreStopsTheMember(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	for i := range 50 {
		c.put(0, strings.Repeat("k", i+1), strings.Repeat("needle", 100))
	}
	if err := c.members[0].machine.Flush(); err != nil {
		t.Fatal(err)
	}
	c.stop(0)
	tables, err := filepath.Glob(filepath.Join(c.members[0].config.Dir, "kv", "store-*", "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatalf("the tables are %v (%v)", tables, err)
	}
	for _, table := range tables {
		content, err := os.ReadFile(table)
		if err != nil {
			t.Fatal(err)
		}
		content[len(content)/3] ^= 1
		if err := os.WriteFile(table, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	err = c.tryStart(0)
	if err == nil {
		_, _ = c.members[0].machine.Range(t.Context(), &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
		err = c.awaitFailure(0)
	}
	if !errors.Is(err, disk.ErrDamaged) || !strings.Contains(err.Error(), ".sst") || !strings.Contains(hint.Line(err), "muster replace") {
		t.Errorf("the error is %v", err)
	}
}

// Pebble writes while it closes its files. After a failed write the next one never returns.
func TestDiskFailsWhileTheFilesAreClosed(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]error{"stop": syscall.ENOSPC, "failed start": syscall.EADDRINUSE} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			full := newFaultyDisk()
			config := newCluster(t, 1).members[0].config
			config.disk = full
			if name == "failed start" {
				config.Sockets = func(string, string) (net.Listener, error) {
					full.set(syscall.ENOSPC)
					return nil, want
				}
			}
			var err error
			wait.Closed(t, "the "+name, wait.Background(func() {
				var r *Replica
				if r, err = Start(t.Context(), config); err == nil {
					<-r.Ready()
					full.set(syscall.ENOSPC)
					err = r.Close()
				}
			}))
			if !errors.Is(err, want) {
				t.Errorf("the error is %v", err)
			}
		})
	}
}
