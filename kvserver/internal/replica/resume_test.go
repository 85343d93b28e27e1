package replica

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/wait"
)

// transferDisk holds a snapshot that is being sent after its first megabyte, and can look almost full.
type transferDisk struct {
	vfs.FS
	released <-chan struct{}
	sent     atomic.Int64
	tight    atomic.Bool
}

type heldCheckpointFile struct {
	vfs.File
	disk *transferDisk
}

func (d *transferDisk) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	file, err := d.FS.Open(name, options...)
	if err == nil && strings.Contains(name, "outgoing-") {
		file = heldCheckpointFile{file, d}
	}
	return file, err
}

func (f heldCheckpointFile) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	if f.disk.sent.Add(int64(n)) > 1<<20 {
		<-f.disk.released
	}
	return n, err
}

// GetDiskUsage never reports so little that the alarm NOSPACE is raised.
func (d *transferDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if d.tight.Load() {
		return vfs.DiskUsage{TotalBytes: 64 << 20, AvailBytes: 8 << 20}, nil
	}
	return vfs.DiskUsage{TotalBytes: 64 << 20, AvailBytes: 32 << 20}, nil
}

// interruptedTransfer is a cluster whose link to one member has failed during a snapshot.
type interruptedTransfer struct {
	*testCluster
	sender, receiver int
	heard            lines // by the receiver
	values           []string
}

func interruptTransfer(t *testing.T) *interruptedTransfer {
	released := make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })
	defer release()
	c := &interruptedTransfer{testCluster: startCluster(t, 3, func(config *Config) {
		config.disk = &transferDisk{FS: vfs.Default, released: released}
	})}
	c.sender, c.receiver = c.leader(), c.follower()
	c.stop(c.receiver)
	for i := range 16 {
		value := make([]byte, 256<<10)
		rand.Read(value)
		c.values = append(c.values, string(value))
		c.put(c.sender, fmt.Sprint("k", i), c.values[i])
	}
	c.cut()
	c.members[c.receiver].config.Logger = c.heard.logger()
	c.start(c.receiver)
	wait.Eventually(t, "the beginning of the snapshot", c.hasPartial)
	c.isolate(c.receiver)
	release()
	wait.Eventually(t, "the end of the attempt", func() bool { return c.heard.contain("a snapshot was not installed") })
	if !c.hasPartial() || !c.hasCheckpoint() {
		t.Fatalf("the receiver keeps its part: %t, the sender its checkpoint: %t", c.hasPartial(), c.hasCheckpoint())
	}
	return c
}

func (c *interruptedTransfer) hasPartial() bool {
	_, err := os.Stat(c.members[c.receiver].stagedPath())
	return err == nil
}

func (c *interruptedTransfer) hasCheckpoint() bool {
	found, _ := filepath.Glob(filepath.Join(c.members[c.sender].config.Dir, "snapshots", "outgoing-*"))
	return len(found) > 0
}

func (c *interruptedTransfer) awaitNoCheckpoint() {
	wait.Eventually(c.t, "the removal of the checkpoint", func() bool { return !c.hasCheckpoint() })
}

func (c *interruptedTransfer) setTight(i int, tight bool) {
	c.members[i].config.disk.(*transferDisk).tight.Store(tight)
}

// mustConverge ends the outage, and returns how many transfers the receiver has seen from their first byte.
func (c *interruptedTransfer) mustConverge() int {
	c.heal()
	c.put(c.leader(), "after", "v")
	receiver := c.members[c.receiver]
	wait.Eventually(c.t, "a new write", func() bool { return receiver.value("after") == "v" })
	for i, value := range c.values {
		if receiver.value(fmt.Sprint("k", i)) != value {
			c.t.Errorf("k%d differs", i)
		}
	}
	c.awaitNoCheckpoint()
	if c.hasPartial() {
		c.t.Error("the received snapshot is still there")
	}
	return c.heard.count(" offset=0\n")
}

func TestInterruptedSnapshotIsResumed(t *testing.T) {
	t.Parallel()
	c := interruptTransfer(t)
	sender := c.members[c.sender]
	c.put(c.sender, "meanwhile", "v")
	if !sender.transport.MemberCatchesUp() {
		t.Error("the log is not kept during the outage")
	}
	if begun := c.mustConverge(); begun != 1 {
		t.Errorf("%d transfers began, want 1", begun)
	}
}

func TestInterruptedSnapshotIsReplaced(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(*interruptedTransfer){
		"the receiver restarts": func(c *interruptedTransfer) {
			if c.stop(c.receiver); c.hasPartial() {
				c.t.Error("a stopped member keeps a part of a snapshot")
			}
			c.start(c.receiver)
		},
		"the sender restarts": func(c *interruptedTransfer) {
			wait.Closed(c.t, "the stop", wait.Background(func() { c.stop(c.sender) }))
			c.awaitNoCheckpoint()
			c.start(c.sender)
		},
		"another member leads": func(c *interruptedTransfer) {
			if err := c.members[c.sender].MoveLeader(c.t.Context(), c.members[3-c.sender-c.receiver].Member()); err != nil {
				c.t.Fatal(err)
			}
			c.awaitNoCheckpoint()
		},
		"the sender's disk fills up": func(c *interruptedTransfer) {
			c.setTight(c.sender, true)
			c.awaitNoCheckpoint()
		},
		"the receiver's disk fills up": func(c *interruptedTransfer) {
			c.setTight(c.receiver, true)
			wait.Eventually(c.t, "the removal of the part", func() bool { return !c.hasPartial() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := interruptTransfer(t)
			event(c)
			if begun := c.mustConverge(); begun < 2 {
				t.Errorf("%d transfers began, want another one", begun)
			}
		})
	}
}

func TestRemovalEndsAnInterruptedSnapshot(t *testing.T) {
	t.Parallel()
	c := interruptTransfer(t)
	c.change(c.sender, Change{Action: RemoveMember, Member: c.members[c.receiver].Member()})
	c.awaitNoCheckpoint()
	wait.Eventually(t, "the release of the log", func() bool { return !c.members[c.sender].transport.MemberCatchesUp() })
}

func TestMemberWithoutTheServiceHasReceivedNothing(t *testing.T) {
	listener, err := net.Listen("tcp", loopback.Address(t))
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	go server.Serve(listener)
	defer server.Stop()
	conn, err := grpc.NewClient("passthrough:///"+listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if offset, err := receivedAt(t.Context(), conn, "any"); offset != 0 || err != nil {
		t.Errorf("the offset is %d, %v", offset, err)
	}
}
