package clusters

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/recovery"
	"muster/provision/internal/workstation"
	"muster/provision/snapshot"
	"muster/provision/test/support/testenv"
)

func (l *lab) emptyDataDirs(hosts ...int) {
	l.t.Helper()
	for _, i := range hosts {
		l.sh(i, "rm -rf "+l.cluster.Hosts[i].Server.DataDir+"/*")
	}
}

func TestRecoverOfRunningMembersKeepsEveryWrite(t *testing.T) {
	t.Parallel()
	for name, emptied := range map[string][]int{"from memory": {0, 1, 2}, "from disk": {0, 1}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 3)
			l.mustApply()
			l.emptyDataDirs(emptied...)
			others, late, tries := l.client(0), "", 0
			l.opts.Reporter = reporterFunc(func(e engine.Event) {
				// The block of writes is a change, and the snapshot is a note. Both come before the first member stops.
				blocked, saved := e.Kind == engine.Changed, e.Kind == engine.Note
				if e.Step != "stop" || e.Host != "" || (!blocked && !saved) {
					return
				}
				if saved && !strings.HasSuffix(e.Text, "controller-2") {
					t.Errorf("not from the chosen host: %s", e.Text)
				}
				tries++
				if _, err := others.Put(l.context(), "k-late", strconv.Itoa(tries)); err == nil {
					late = strconv.Itoa(tries)
				}
			})
			load := l.startLoad(0, 1)
			load.Await(1)
			l.mustRecover(provision.RecoverOptions{From: "controller-2", AboveKnown: true})
			if tries == 0 {
				t.Error("no write was tried before the members stopped")
			}
			if l.keys(0)["k-late"] != late {
				t.Error("a write that was acknowledged just before the stop is lost")
			}
			load.MustBeIn(l.client(0))
			if s := l.status(); !s.Healthy {
				t.Errorf("%+v", s.Findings)
			}
		})
	}
}

func TestRunningMembersAcceptWritesAfterAFailedSnapshot(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.emptyDataDirs(0, 1)
	dir := workstation.BackupsBesidePKI(l.cluster)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "recover"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := l.recover(provision.RecoverOptions{From: "controller-0"}); !strings.Contains(hint.Of(err),
		"muster recover --from controller-2") {
		t.Errorf("%v; %s", err, hint.Of(err))
	}
	l.put(0, "k1", "v")
}

func TestInterruptedRecoverOfARunningMember(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.put(0, "k1", "v")
	l.mustBackup(snapshot.Place{Dir: workstation.BackupsBesidePKI(l.cluster)})
	l.emptyDataDirs(0)
	next := ""
	for _, step := range []struct {
		after string
		event engine.Event
		next  string
	}{
		{"blocked ", engine.Event{Kind: engine.Changed, Step: "stop"}, "muster recover --from controller-0"},
		{"saved ", engine.Event{Kind: engine.Note, Step: "stop"}, "muster recover --from controller-0"},
		{"stopped ", engine.Event{Kind: engine.Changed, Step: "stop", Host: "controller-0"}, "/running-"},
	} {
		ctx, cancel := context.WithCancel(l.context())
		o := l.opts
		o.Reporter = reporterFunc(func(e engine.Event) {
			if e.Kind == step.event.Kind && e.Step == step.event.Step && e.Host == step.event.Host {
				cancel()
			}
		})
		_, err := provision.Recover(ctx, l.cluster, o,
			provision.RecoverOptions{From: "controller-0", Confirm: func(recovery.Choice) (bool, error) {
				l.put(0, "k2", step.after)
				return true, nil
			}})
		cancel()
		s := l.status()
		if err == nil || len(s.Findings) == 0 || !strings.Contains(s.Findings[0].Next, step.next) {
			t.Fatalf("after %q: %v; %+v", step.after, err, s.Findings)
		}
		next = s.Findings[0].Next
	}
	l.restoreByDefault(strings.TrimPrefix(next, "muster restore "))
	l.put(0, "k3", "v")
	if keys := l.keys(0); keys["k2"] != "stopped " {
		t.Errorf("%s restores %v", next, keys)
	}
}

func TestRecoverFromAFollowerThatLags(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.await("that controller-2 follows", func() bool {
		l.moveLeader()
		s, err := l.client(2).Status(l.context(), l.cluster.Hosts[2].ClientURL())
		return err == nil && s.Leader != 0 && s.Leader != s.Header.MemberId
	})
	l.emptyDataDirs(0, 1)
	pid, err := strconv.Atoi(l.hosts[2].UnitState("musterd")["MainPID"])
	if err != nil || pid <= 0 {
		t.Fatalf("process %d: %v", pid, err)
	}
	var blocked atomic.Bool
	const lag = 8 * time.Second
	resume := sync.OnceFunc(func() { _ = testenv.Signal(pid, syscall.SIGCONT) })
	l.opts.Reporter = reporterFunc(func(e engine.Event) {
		if e.Step == "stop" && e.Kind == engine.Started {
			time.AfterFunc(lag, resume)
		}
		if e.Kind == engine.Changed && e.Step == "stop" && e.Host == "" {
			blocked.Store(true)
		}
		if e.Kind == engine.Changed && e.Step == "stop" && e.Host != "" && !blocked.Load() {
			t.Errorf("%s was stopped before the chosen member had all writes", e.Host)
		}
	})
	l.mustRecover(provision.RecoverOptions{From: "controller-2", Confirm: func(recovery.Choice) (bool, error) {
		if err := testenv.Signal(pid, syscall.SIGSTOP); err != nil {
			return false, err
		}
		for range 20 { // more than the leader sends without an answer
			l.put(0, "k", "v")
		}
		l.put(0, "k-last", "v")
		return true, nil
	}})
	if l.keys(0)["k-last"] != "v" {
		t.Error("the last acknowledged write is lost")
	}
}

// A recover that is killed leaves the seal.
func TestStatusLeadsOutOfBlockedWrites(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		emptied []int
		next    string
	}{
		"from memory":  {[]int{0, 1, 2}, "muster recover --from "},
		"from disk":    {[]int{0, 1}, "muster recover --from "},
		"intact files": {nil, "muster ctl -- alarm disarm"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 3)
			l.mustApply()
			l.put(0, "k1", "v")
			l.emptyDataDirs(c.emptied...)
			seal := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 0x6d7573746572, Alarm: pb.AlarmType_CORRUPT}
			if _, err := pb.NewMaintenanceClient(l.client(0).ActiveConnection()).Alarm(l.context(), seal); err != nil {
				t.Fatal(err)
			}
			s := l.status()
			if len(s.Findings) == 0 || !strings.HasPrefix(s.Findings[0].Next, c.next) {
				t.Fatalf("%+v", s.Findings)
			}
			if host := strings.TrimPrefix(s.Findings[0].Next, c.next); host != "" {
				l.mustRecover(provision.RecoverOptions{From: host})
				l.put(0, "k2", "v")
				l.mustHaveKeys("k1", "k2")
			}
		})
	}
}
