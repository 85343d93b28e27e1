package replica

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"muster/kvserver/internal/replica/internal/snapshotstore"
	"muster/kvserver/test/support/crashdisk"
	"muster/kvserver/test/support/testlog"
	"muster/kvserver/test/support/wait"
)

// stage sends a snapshot to a member, which records it and does not install it.
func stage(t *testing.T, from, into *snapshotstore.Store) {
	t.Helper()
	listed, err := from.List()
	if err != nil || len(listed) != 1 {
		t.Fatalf("snapshots are %v, %v", listed, err)
	}
	meta, stream, err := from.Open(listed[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	sink, err := into.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, err = io.Copy(sink, stream)
	if err := errors.Join(err, sink.Close()); err != nil {
		t.Fatal(err)
	}
}

// newLearner starts a cluster of one member with 20 keys, and adds a learner that has not
// started yet.
func newLearner(t *testing.T) (c *testCluster, learner int) {
	t.Helper()
	c = startCluster(t, 1)
	c.fill(0, 20, "old")
	return c, c.add(0, true)
}

// fallBehind cuts a member off, and changes the keys in entries that the leader then deletes.
func (c *testCluster) fallBehind(i int) {
	c.t.Helper()
	c.isolate(i)
	// The leader keeps sending a message that it has built before the cut. That must not have all writes.
	c.fill(0, 2, "new")
	c.cutLog(0)
	c.fill(0, 20, "new")
	c.cutLog(0)
}

// mustCatchUp verifies that a member gets a new write, and has all keys then.
func (c *testCluster) mustCatchUp(i int, value, when string) {
	c.t.Helper()
	c.put(0, "after", when)
	wait.Eventually(c.t, "a new write after "+when, func() bool { return c.members[i].value("after") == when })
	for k := range 20 {
		if got := c.members[i].value(fmt.Sprint("k", k)); got != value {
			c.t.Fatalf("%s: k%d is %q, want %q", when, k, got, value)
		}
	}
}

func (m *testMember) stagedPath() string {
	return filepath.Join(m.config.Dir, "snapshots", snapshotstore.StagedDir)
}

// The member receives one snapshot when it joins, and one that replaces its data.
func TestEveryCrashPointOfAnInstall(t *testing.T) {
	testlog.SmallSegments(t)
	c, learner := newLearner(t)
	m := c.members[learner]
	recorder := record(t, &m.config)
	c.joined(learner)
	c.fallBehind(learner)
	c.heal()
	c.mustCatchUp(learner, "new", "the second snapshot")
	c.stop(learner)

	random := seededRandom(t)
	m.config.disk, m.config.files = nil, nil
	name := filepath.Base(m.config.Dir)
	crashes, resumed := 0, 0
	// Catching up takes long, so it is verified once for each state after the start.
	type state struct {
		applied, snapshot, last uint64
		resumed                 bool
	}
	verified := map[state]bool{}
	for replay := recorder.Replay(); replay.Next(); {
		for _, kind := range kindsAt(replay.At()) {
			crashes++
			dir := t.TempDir()
			if err := replay.Write(dir, kind, random); err != nil {
				t.Fatal(err)
			}
			at := fmt.Sprintf("%v at crash point %d", kind, replay.At())
			var heard lines
			m.config.Dir, m.config.Logger = filepath.Join(dir, name), heard.logger()
			c.isolate(learner)
			if err := c.tryStart(learner); err != nil {
				t.Fatalf("%s: %v", at, err)
			}
			now := state{m.Machine().Position().Index, m.snapshots.Index(), m.currentRaft().LastIndex(), heard.contain("resuming the installation")}
			if now.resumed {
				resumed++
			}
			if heard.contain("discarded") {
				t.Fatalf("%s: a complete snapshot was lost", at)
			}
			if identity, err := LoadIdentity(m.config.Dir); err != nil || identity.Founded != (now.applied > 0) {
				t.Fatalf("%s: the store is at index %d, and the identity is %+v, %v", at, now.applied, identity, err)
			}
			if !verified[now] {
				verified[now] = true
				c.heal()
				c.mustCatchUp(learner, "new", at)
			}
			c.stop(learner)
			if err := os.RemoveAll(dir); err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Logf("%d crashes, %d of them during an installation, %d states", crashes, resumed, len(verified))
	if resumed == 0 {
		t.Error("no crash interrupted an installation")
	}
}

func TestUnusableSnapshotIsDiscarded(t *testing.T) {
	t.Parallel()
	for damage, pattern := range map[string]string{"no directory": "", "no tables": "*.sst", "no manifest": "MANIFEST-*"} {
		for _, test := range []struct {
			name                      string
			hasData, running, restart bool
		}{
			{"found at the start", true, false, true},
			{"found while running", true, true, false},
			{"found before a restart", true, true, true},
			{"first snapshot, found at the start", false, false, true},
			{"first snapshot, found while running", false, true, false},
			{"first snapshot, found before a restart", false, true, true},
		} {
			t.Run(damage+", "+test.name, func(t *testing.T) {
				t.Parallel()
				c, learner := newLearner(t)
				m := c.members[learner]
				if test.hasData {
					c.joined(learner)
					c.mustCatchUp(learner, "old", "the first snapshot")
				} else {
					c.discover(learner)
					c.isolate(learner)
					c.start(learner)
				}
				c.fallBehind(learner)
				confirmed := m.currentRaft().LastIndex()
				stage(t, c.members[0].snapshots, m.snapshots)
				removeMatches(t, filepath.Join(m.stagedPath(), pattern))
				if test.running {
					if err := m.snapshots.Restore(); !errors.Is(err, snapshotstore.ErrDiscarded) {
						t.Fatalf("the snapshot was not discarded: %v", err)
					}
				}
				if test.restart {
					c.stop(learner)
					c.start(learner)
				}
				if last := m.currentRaft().LastIndex(); last != confirmed {
					t.Errorf("the log ends at %d, and ended at %d before the snapshot", last, confirmed)
				}
				c.heal()
				c.mustCatchUp(learner, "new", "the unusable snapshot")
			})
		}
	}
}

func removeMatches(t *testing.T, pattern string) {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) == 0 {
		t.Fatalf("%s matches %v, %v", pattern, paths, err)
	}
	for _, path := range paths {
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
	}
}

// A recovery chooses the member by the recorded index, so it must not get older data.
func TestStoppedMemberWithAnUnusableSnapshotIsRefused(t *testing.T) {
	t.Parallel()
	c, learner := newLearner(t)
	m := c.members[learner]
	c.joined(learner)
	c.fallBehind(learner)
	stage(t, c.members[0].snapshots, m.snapshots)
	c.stop(learner)
	removeMatches(t, m.stagedPath())
	if _, err := OpenStopped(t.Context(), m.config.Dir, t.TempDir(), slog.New(slog.DiscardHandler)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the error is %v, want one about the missing snapshot", err)
	}
}

// raft does not install a received snapshot if it is stopped first. The next instance
// continues after the recorded index.
func TestNewRaftInstanceHasTheStagedSnapshot(t *testing.T) {
	t.Parallel()
	c, learner := newLearner(t)
	c.joined(learner)
	c.fallBehind(learner)
	stage(t, c.members[0].snapshots, c.members[learner].snapshots)
	c.members[learner].replaceRaft()
	c.stop(0) // in a new term the leader begins at the end of its log, and sends no snapshot
	c.start(0)
	c.heal()
	c.mustCatchUp(learner, "new", "the restart of raft")
}

// A leader that missed a response may send a snapshot of entries that the member has
// applied in memory only.
func TestPowerLossAfterASnapshotWithNothingNew(t *testing.T) {
	testlog.SmallSegments(t)
	c, learner := newLearner(t)
	m := c.members[learner]
	recorder := record(t, &m.config)
	c.joined(learner)
	c.fill(0, 20, "new")
	c.mustCatchUp(learner, "new", "the first snapshot")
	stage(t, c.members[0].snapshots, m.snapshots)
	if err := m.snapshots.Restore(); err != nil {
		t.Fatal(err)
	}
	replay := recorder.Replay()
	c.stop(learner)

	for more := true; more; {
		more = replay.Next()
	}
	dir := t.TempDir()
	if err := replay.Write(dir, crashdisk.PowerLoss, seededRandom(t)); err != nil {
		t.Fatal(err)
	}
	m.config.disk, m.config.files, m.config.Dir = nil, nil, filepath.Join(dir, filepath.Base(m.config.Dir))
	c.start(learner)
	c.mustCatchUp(learner, "new", "the power loss")
	c.stop(learner)
}

func TestStartRemovesAPartlyReceivedSnapshot(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	c.stop(0)
	path := c.members[0].stagedPath()
	if err := errors.Join(os.Mkdir(path, 0o700), os.WriteFile(filepath.Join(path, "000004.sst"), []byte("part"), 0o600)); err != nil {
		t.Fatal(err)
	}
	c.start(0)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s still takes space: %v", path, err)
	}
}
