package clusters

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/operation/recovery"
	"muster/provision/internal/workstation"
)

func (l *lab) recover(how provision.RecoverOptions) (*provision.RestoreReport, error) {
	l.t.Helper()
	if how.Confirm == nil {
		how.Confirm = func(recovery.Choice) (bool, error) { return true, nil }
	}
	how.BumpRevision = bumpRevision
	return provision.Recover(l.context(), l.cluster, l.opts, how)
}

func (l *lab) mustRecover(how provision.RecoverOptions) *provision.RestoreReport {
	l.t.Helper()
	report, err := l.recover(how)
	if err != nil {
		l.fatal(err)
	}
	if !report.Status.Healthy || len(report.Status.Members) != len(l.cluster.Hosts) {
		l.t.Fatalf("status: %+v", report.Status)
	}
	return report
}

// Two of three machines are lost for good, and new ones take their place.
func TestRecoverFromTheLastMember(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.opts.SSH.RetryFor = 100 * time.Millisecond
	id := l.mustApply().Status.ClusterID
	for i := range 20 {
		l.put(i%3, fmt.Sprintf("k%d", i), "v")
	}
	want := l.keys(0) // the member has them all
	if _, err := l.recover(provision.RecoverOptions{}); err == nil || !strings.Contains(err.Error(), "so the cluster has a quorum") {
		t.Fatalf("with a quorum: %v", err)
	}
	for i := 1; i < 3; i++ {
		if err := l.hosts[i].Close(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := l.recover(provision.RecoverOptions{}); err == nil || !strings.Contains(hint.Of(err), "enter a new one in the inventory") {
		t.Errorf("with the lost machines in the inventory: %v (%s)", err, hint.Of(err))
	}
	for i := 1; i < 3; i++ {
		l.hosts[i] = l.newMachine(fmt.Sprintf("controller-%d", i), fmt.Sprintf("new-%d", i))
	}
	l.load("")
	var found recovery.Choice
	if _, err := l.recover(provision.RecoverOptions{Confirm: func(f recovery.Choice) (bool, error) {
		found = f
		return false,
			nil
	}}); !errors.Is(err, provision.ErrDeclined) {
		t.Fatalf("declined: %v", err)
	}
	if len(found.Copies) != 1 || found.Copies[0].Host != "controller-0" || found.Copies[0].Cluster != id || found.Complete || len(found.Without) != 2 {
		t.Errorf("found %+v", found)
	}
	if left := l.sh(0, "ls -A /usr/local/bin"); strings.Contains(left, "salvage") {
		t.Errorf("after a refusal temporary files remain:\n%s", left)
	}
	report := l.mustRecover(provision.RecoverOptions{})
	known, err := workstation.ReadLedger(l.cluster)
	if len(found.LeftBehind) != 2 || len(found.Gone) != 2 || !reflect.DeepEqual(report.Moves, found.Moves) || !slices.Equal(known.LeftBehind, found.LeftBehind) {
		t.Errorf("before %+v, afterwards %+v, in the state file %+v (%v)", found.Moves, report.Moves, known, err)
	}
	for i := range l.hosts {
		if got := l.keys(i); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("controller-%d has %v, want %v", i, got, want)
		}
	}
	if kept := l.asides(0); len(kept) != 1 {
		t.Errorf("the old data is in %q", kept)
	}
	if left := l.sh(0, "ls -A /usr/local/bin /var/lib"); strings.Contains(left, "salvage") {
		t.Errorf("temporary files remain:\n%s", left)
	}
	l.mustBeDone()
}

// Wherever a run ends, the next one completes it, and no copy is lost.
func TestRecoverGoesOn(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	for round, end := range []point{
		{step: "stop", count: 1},                            // a member is stopped
		{step: "snapshot", count: 1},                        // a host has the snapshot
		{step: "build", count: 1},                           // a host has the new database
		{step: "put aside", count: 2, host: "controller-0"}, // the old data is moved
		{step: "start", count: 1},                           // a member runs
	} {
		l.put(round%3, fmt.Sprintf("k%d", round), "v")
		want := l.keys(0)
		l.console(l.hosts[1], "systemctl stop musterd")
		l.console(l.hosts[2], "systemctl stop musterd && rm -rf /var/lib/muster")
		before := len(l.asides(0))
		ctx, cancel := context.WithCancel(l.context())
		opts := l.opts
		opts.Reporter = cutAt(t, end, cancel)
		complete := false
		_, err := provision.Recover(ctx, l.cluster, opts,
			provision.RecoverOptions{BumpRevision: bumpRevision, Confirm: func(f recovery.Choice) (bool, error) {
				complete = f.Complete
				return true, nil
			}})
		cancel()
		if err == nil {
			t.Fatalf("the run that was to end with %v succeeded", end)
		}
		if !complete {
			t.Error("two of three copies have every acknowledged write")
		}
		l.mustRecover(provision.RecoverOptions{})
		if got := l.keys(round % 3); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("after %v: keys %v, want %v", end, got, want)
		}
		if kept := len(l.asides(0)); kept != before+1 {
			t.Errorf("after %v: %d copies are kept on controller-0, want %d", end, kept, before+1)
		}
	}
}

// The data of etcd's own server is read by its own program.
func TestRecoverEtcd(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.load("server: {binary: " + buildEtcd(t) + "}\n")
	l.mustApply()
	l.put(0, "k1", "v")
	want := l.keys(0)
	l.console(l.hosts[0], "systemctl stop musterd")
	l.mustRecover(provision.RecoverOptions{})
	if got := l.keys(0); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("keys %v, want %v", got, want)
	}
	if kept := l.asides(0); len(kept) != 1 {
		t.Errorf("the old data is in %q", kept)
	}
}
