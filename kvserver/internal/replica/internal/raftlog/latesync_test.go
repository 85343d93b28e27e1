package raftlog

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/types"

	"muster/kvserver/test/support/testlog"
	"muster/kvserver/test/support/wait"
)

// fastList leaves only the segments on the slow disk.
type fastList struct{ Files }

func (fastList) SegmentList() types.MetaStore { return &boltList{} }

func openLateLog(t *testing.T, disk *testlog.SlowDisk, failed func(error)) *Log {
	t.Helper()
	log, err := Open(t.TempDir(), fastList{disk}, hclog.NewNullLogger(), failed)
	if err != nil {
		t.Fatal(err)
	}
	log.late.allowed = func() bool { return true }
	t.Cleanup(func() { disk.Release(nil); _ = log.Close() })
	return log
}

// While the disk of a leader is slow its entries can be read, to be sent, but
// nothing that depends on its own copy goes on.
func TestLateSyncHoldsWhatDependsOnIt(t *testing.T) {
	configuration := []*raft.Log{{Index: 3, Term: 1, Type: raft.LogConfiguration, Data: []byte("needle")}}
	for name, then := range map[string]func(*Log) error{
		"a follower's answer": func(l *Log) error { return l.AwaitDurable(2) },
		"the next write":      func(l *Log) error { return l.StoreLogs(testlog.Commands(1, 3, 3)) },
		"a new term":          func(l *Log) error { return l.SetUint64([]byte("CurrentTerm"), 2) },
		"a vote":              func(l *Log) error { return l.Set([]byte("LastVoteCand"), []byte("x")) },
		"a new configuration": func(l *Log) error { return l.StoreLogs(configuration) },
		"the list of segments": func(l *Log) error {
			return segmentList{MetaStore: noMeta{}, late: &l.late}.CommitState(types.PersistentState{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := &testlog.SlowDisk{Files: OSFiles()}
			log := openLateLog(t, disk, nil)
			if err := log.StoreLogs(testlog.Commands(1, 1, 1)); err != nil {
				t.Fatal(err)
			}
			log.late.settle()
			disk.Hold()
			if err := log.StoreLogs(testlog.Commands(1, 2, 2)); err != nil {
				t.Fatal(err)
			}
			if err := log.GetLog(2, &raft.Log{}); err != nil {
				t.Errorf("the entry cannot be sent: %v", err)
			}
			if err := log.AwaitDurable(1); err != nil {
				t.Errorf("what was synced before: %v", err)
			}
			if log.Stalled(time.Now().Add(time.Hour)) == 0 {
				t.Error("the write does not count as under way")
			}
			var err error
			done := wait.Background(func() { err = then(log) })
			if wait.ClosesSoon(done) {
				t.Errorf("went on before the disk had the entry: %v", err)
			}
			disk.Release(nil)
			wait.Closed(t, "the disk", done)
			if err != nil {
				t.Error(err)
			}
		})
	}
}

type noMeta struct{ types.MetaStore }

func (noMeta) CommitState(types.PersistentState) error { return nil }

// A new configuration is on the disk before StoreLogs returns: it may leave the
// leader the only voter.
func TestConfigurationIsNeverLate(t *testing.T) {
	disk := &testlog.SlowDisk{Files: OSFiles()}
	log := openLateLog(t, disk, nil)
	disk.Hold()
	var err error
	done := wait.Background(func() {
		err = log.StoreLogs([]*raft.Log{{Index: 1, Term: 1, Type: raft.LogCommand}, {Index: 2, Term: 1, Type: raft.LogConfiguration}})
	})
	if wait.ClosesSoon(done) {
		t.Error("the configuration was not synced")
	}
	disk.Release(nil)
	wait.Closed(t, "the disk", done)
	if err != nil {
		t.Error(err)
	}
}

func TestLateSyncFails(t *testing.T) {
	disk := &testlog.SlowDisk{Files: OSFiles()}
	failed := make(chan error, 1)
	log := openLateLog(t, disk, func(err error) { failed <- err })
	disk.Hold()
	if err := log.StoreLogs(testlog.Commands(1, 1, 1)); err != nil {
		t.Fatal(err)
	}
	broken := errors.New("the disk is gone")
	disk.Release(broken)
	if err := log.AwaitDurable(1); !errors.Is(err, errLogFailed) {
		t.Errorf("a follower's answer counts: %v", err)
	}
	if err := <-failed; !errors.Is(err, broken) {
		t.Errorf("the member was told %v", err)
	}
	if err := log.StoreLogs(testlog.Commands(1, 2, 2)); !errors.Is(err, errLogFailed) {
		t.Errorf("the next write: %v", err)
	}
}

// What was written and not synced when the process was killed is found at the
// next start: it counts only once it is on the disk.
func TestWhatAKilledProcessWroteIsSynced(t *testing.T) {
	disk, dir := &testlog.SlowDisk{Files: OSFiles()}, t.TempDir()
	logger := hclog.NewNullLogger()
	open := func() (*Log, error) {
		return Open(dir, disk, logger, func(err error) { t.Error(err) })
	}
	log, err := open()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(log.StoreLog(&raft.Log{Index: 1, Term: 1, Data: []byte("x")}), log.Close()); err != nil {
		t.Fatal(err)
	}
	broken := errors.New("the disk is gone")
	disk.Release(broken)
	if _, err := open(); !errors.Is(err, broken) {
		t.Fatalf("opened without syncing what is there: %v", err)
	}
	disk.Release(nil)
	if log, err = open(); err != nil {
		t.Fatal(err)
	}
	if err := log.Close(); err != nil {
		t.Error(err)
	}
}
