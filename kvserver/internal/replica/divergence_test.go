package replica

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/hint"
	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/test/support/wait"
)

// copyDisks copies the data of stopped members, and returns a function that sets them back to it.
func (c *testCluster) copyDisks(members ...int) (setBack func()) {
	c.t.Helper()
	copyAll := func(from, to string) error {
		return exec.CommandContext(c.t.Context(), "cp", "-Rp", from+"/.", to).Run()
	}
	copies := map[string]string{}
	for _, i := range members {
		dir := c.members[i].config.Dir
		copies[dir] = c.t.TempDir()
		if err := copyAll(dir, copies[dir]); err != nil {
			c.t.Fatal(err)
		}
	}
	return func() {
		for dir, copied := range copies {
			if err := errors.Join(os.RemoveAll(dir), copyAll(copied, dir)); err != nil {
				c.t.Fatal(err)
			}
		}
	}
}

func (c *testCluster) stopAll() {
	for i := range c.members {
		c.stop(i)
	}
}

// awaitStop starts a member unless it runs, and returns the error with which it ends.
func (c *testCluster) awaitStop(i int) error {
	c.t.Helper()
	if c.members[i].Replica == nil {
		if err := c.tryStart(i); err != nil {
			return err
		}
	}
	defer c.stop(i)
	select {
	case err := <-c.members[i].Failed():
		return err
	case <-time.After(patience):
		c.t.Fatalf("m%d keeps running", i)
		return nil
	}
}

func TestMemberWithAnotherHistoryStops(t *testing.T) {
	t.Parallel()
	for _, accident := range []string{"set back", "emptied"} {
		t.Run(accident, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3)
			loseWrites := func() {
				os.RemoveAll(c.members[1].config.Dir)
				os.RemoveAll(c.members[2].config.Dir)
			}
			c.startAll()
			c.put(0, "owner", "first")
			if accident == "set back" {
				c.linearize(1)
				c.linearize(2)
				c.stopAll()
				loseWrites = c.copyDisks(1, 2)
				c.startAll()
			}
			c.put(0, "owner", "acknowledged")
			c.stopAll() // the store has none of this on disk

			loseWrites()
			c.start(1)
			c.start(2)
			for n := range 20 {
				c.put(1, "owner", fmt.Sprint("later ", n))
			}
			c.linearize(2)
			err := c.awaitStop(0)
			if !errors.Is(err, ErrDiverged) || !strings.Contains(err.Error(), "m0 (") || !strings.Contains(hint.Of(err), "muster recover --from m0") {
				t.Fatalf("m0 ends with %v (%s)", err, hint.Of(err))
			}
			if want := "agree up to revision 2"; accident == "set back" && !strings.Contains(err.Error(), want) {
				t.Errorf("%v: want %q", err, want)
			}
			wait.Eventually(t, "the others report the conflict", func() bool { return len(c.members[1].Conflicts())+len(c.members[2].Conflicts()) > 0 })
			c.put(1, "owner", "the others continue")

			c.stopAll()
			if err := c.tryStart(0); !errors.Is(err, ErrDiverged) {
				t.Fatalf("the second start: %v", err)
			}
			c.members[0].config.ForceNewCluster = true
			c.start(0)
			c.linearize(0)
			if got := c.members[0].value("owner"); got != "acknowledged" {
				t.Errorf("m0 has kept %q", got)
			}
		})
	}
}

// The leader may be elected while its connection is open.
func TestLeaderCannotOverwriteAppliedEntries(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		leaderTerm, entryTerm int // relative to the member's term
		refused               bool
	}{
		"later term":           {1, 1, true},
		"same term, new value": {0, 0, true},
		"deposed leader":       {-1, -1, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := startCluster(t, 1)
			cluster.put(0, "a", "1")
			m := cluster.members[0]
			index, term := m.machine.Applied()
			var applied raft.Log
			if err := m.log.GetLog(index, &applied); err != nil {
				t.Fatal(err)
			}
			request := commitMessage(commit{leader: 7, term: term})
			request.Entries = []*raft.Log{&applied}
			if err := m.transport.Screen(request); err != nil {
				t.Fatalf("an entry that arrives twice: %v", err)
			}
			request.Term = uint64(int(term) + c.leaderTerm)
			request.Entries = []*raft.Log{{Index: index, Term: uint64(int(term) + c.entryTerm), Data: machine.EncodeBatch(7, nil)}}
			if err := m.transport.Screen(request); (err != nil) != c.refused {
				t.Fatalf("screen: %v", err)
			}
			if c.refused {
				if err := cluster.awaitStop(0); !errors.Is(err, ErrDiverged) {
					t.Errorf("the member ends with %v", err)
				}
			}
		})
	}
}

// restore lets a stopped member begin a cluster that replaces its present one.
func (c *testCluster) restore(i int) *Config {
	config := &c.members[i].config
	build := func(_ context.Context, dir string, options machine.Options) error {
		empty, err := machine.Open(c.t.TempDir(), options)
		if err != nil {
			return err
		}
		_, err = empty.Checkpoint(dir)
		return errors.Join(err, empty.Close())
	}
	config.Restore = &Restore{Snapshot: "restored", Replaces: []uint64{config.Cluster.ID}, Build: build}
	config.Dir, config.Cluster = c.t.TempDir(), config.Cluster.FromSnapshot("restored")
	return config
}

func TestRestoreWithoutAQuorumRetiresNoMember(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.put(0, "a", "1")
	c.stopAll()
	c.restore(0)
	c.start(0)
	c.start(1)
	c.start(2)
	if err := c.awaitStop(0); !strings.Contains(err.Error(), "a restore that has not ended") {
		t.Errorf("the restored member ends with %v", err)
	}
	c.put(1, "b", "2")

	// The restore can still be finished, and then it does retire the last old member.
	c.stopAll()
	c.restore(1)
	c.start(0)
	c.start(1)
	c.put(0, "c", "3")
	if err := c.awaitStop(2); !errors.Is(err, peerport.ErrReplaced) {
		t.Errorf("the old member ends with %v", err)
	}
}

func TestMembersLeftBehindByARestoreStop(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.put(0, "a", "1")
	c.stopAll()

	current := c.restore(0)
	current.Cluster.Peers = append(current.Cluster.Peers[:0:0], current.Self)
	c.start(0)
	c.awaitReady(0)
	c.stop(0)
	current.Restore = nil // the store remembers it
	c.start(0)

	for _, i := range []int{1, 2} {
		if err := c.awaitStop(i); !errors.Is(err, peerport.ErrReplaced) {
			t.Errorf("m%d ends with %v", i, err)
		}
	}
	c.put(0, "b", "2")
	c.stop(0)
	if err := c.tryStart(1); !errors.Is(err, peerport.ErrReplaced) {
		t.Errorf("a start while no current member answers: %v", err)
	}
}

func TestHistoryFileMayBeUnusable(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	c.put(0, "a", "1")
	c.stop(0)
	path := c.members[0].config.Dir + "/" + historyFile
	setBack := c.copyDisks(0)
	c.start(0)
	c.put(0, "a", "2")
	c.stop(0)
	newer, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{"newer than the log": newer, "short": newer[:20], "torn": append([]byte{0xff}, newer[1:]...)} {
		setBack()
		os.WriteFile(path, content, 0o600)
		c.start(0)
		c.linearize(0)
		if got := c.members[0].value("a"); got != "1" {
			t.Errorf("%s: a is %q", name, got)
		}
		c.stop(0)
	}
}
