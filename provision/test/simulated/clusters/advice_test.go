package clusters

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/workstation"
	"muster/provision/simulated"
	"muster/provision/snapshot"
)

func TestStackedMemberEmptiedWhileItRuns(t *testing.T) {
	t.Parallel()
	l := newStackedLab(t, 3)
	l.mustApply()
	l.put(0, "k1", "v")
	dir := l.cluster.Hosts[1].Server.DataDir
	l.sh(1, "rm -rf "+dir+"/*; touch "+dir+"/reserve")
	if f := l.mustSuggest("muster replace controller-1").Findings[0]; f.Code != "member-emptied" {
		t.Errorf("%+v", f)
	}
	l.mustReplace("controller-1")
	if s := l.status(); !s.Healthy || l.keys(1)["k1"] != "v" {
		t.Errorf("%+v", s)
	}
}

func TestStackedDataMovesThereAndBack(t *testing.T) {
	t.Parallel()
	l := newStackedLab(t, 1)
	l.mustApply()
	from := l.cluster.Hosts[0].Server.DataDir
	for i, to := range []string{"/mnt/ssd/etcd", from} {
		l.put(0, fmt.Sprint("k", i), "v")
		l.cluster.Hosts[0].Server.DataDir = to
		l.mustApply()
		if len(l.glob(0, from+"/member.json")) != 0 || len(l.glob(0, to+"/member.json")) != 1 {
			t.Errorf("the data has not moved from %s to %s", from, to)
		}
		l.mustBeDone()
		from = to
	}
	l.mustHaveKeys("k0", "k1")
	l.mustReset(provision.ResetOptions{Data: true})
	if left := l.glob(0, "/mnt/ssd/etcd*"); len(left) > 0 {
		t.Errorf("the reset has left %q", left)
	}
}

// An interrupted move leaves the member stopped. The next apply starts it before the move.
func TestDataOfAStoppedMemberMoves(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.systemctl("stop", 0)
	l.cluster.Hosts[0].Server.DataDir = "/mnt/ssd/muster"
	l.mustApply()
	l.put(0, "k1", "v")
	l.systemctl("stop", 0)
	l.mustApply()
	l.mustHaveKeys("k1")
}

func TestAdviceKnowsAutomaticSnapshots(t *testing.T) {
	t.Parallel()
	const wipe = "systemctl stop musterd && rm -rf /var/lib/muster/*"
	for dir, operation := range map[string]func(l *lab){
		"before-replace": func(l *lab) { l.mustReplace(l.cluster.Hosts[2].Name) },
		"recover": func(l *lab) {
			l.sh(1, wipe)
			l.mustRecover(provision.RecoverOptions{})
		},
	} {
		t.Run(dir, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 3)
			l.mustApply()
			l.mustBackup(snapshot.Place{Dir: workstation.Dir(l.cluster)})
			l.put(0, "k1", "v")
			l.sh(2, wipe)
			operation(l)
			for i := range l.hosts {
				l.sh(i, wipe)
			}
			found := l.status().Findings
			if len(found) == 0 || !strings.Contains(found[0].Next, "-backups/"+dir+"/") {
				t.Fatalf("%+v", found)
			}
			l.mustRestore(strings.TrimPrefix(found[0].Next, "muster restore "), nil)
			l.mustHaveKeys("k1")
		})
	}
}

func TestApplyKeepsTheEvidenceOfLostWrites(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.put(0, "k1", "v")
	l.systemctl("stop", 0)
	data, image := l.hosts[0].Path("/var/lib/muster"), filepath.Join(l.dir, "image")
	if err := os.CopyFS(image, os.DirFS(data)); err != nil {
		t.Fatal(err)
	}
	l.mustApply()
	l.put(0, "k2", "v")
	l.status()
	l.systemctl("stop", 0)
	if err := errors.Join(os.RemoveAll(data), os.Rename(image, data)); err != nil {
		t.Fatal(err)
	}
	l.mustFail("the members were rolled back", "muster recover --from controller-0")
	l.put(0, "k3", "v")
	l.put(0, "k4", "v")
	if found := l.status().Findings; len(found) == 0 || found[0].Code != "set-back" {
		t.Errorf("%+v", found)
	}
}

func TestRollbackRestoresThePeerURL(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	for i := range l.cluster.Hosts {
		h := &l.cluster.Hosts[i]
		h.InternalAddress, h.Server.Flags = fmt.Sprintf("127.0.46.%d", i+1), map[string]string{"no-such-flag": "1"}
	}
	l.mustFail("it was rolled back and is running")
	l.load("")
	if s := l.status(); !s.Healthy {
		t.Errorf("%+v", s)
	}
}

func TestUnreadHistoryIsNoSuccess(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.put(0, "k", "v")
	l.status()
	plain := l.opts.Reporter
	l.opts.Reporter = reporterFunc(func(e engine.Event) {
		if e.Step == "verify" {
			l.hosts[0].Inject(simulated.Faults{Unreachable: []int{l.hosts[0].Ports().Metrics}})
		}
	})
	for range 2 {
		l.mustFail("not known whether the members were rolled back")
		if s := l.status(); s.Healthy || len(s.Findings) != 1 || s.Findings[0].Code != "not-compared" {
			t.Errorf("healthy: %v, findings: %+v", s.Healthy, s.Findings)
		}
		l.hosts[0].Inject(simulated.Faults{})
	}
	l.opts.Reporter = plain
	l.mustApply()
}

func TestNewerCAOfAnotherClusterIsNotOurs(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.loadHosts("", l.hosts[0])
	l.mustApply()
	other := newLab(t, 1)
	other.mustApply()
	if err := os.CopyFS(l.hosts[1].Path("/etc/muster"), os.DirFS(other.hosts[0].Path("/etc/muster"))); err != nil {
		t.Fatal(err)
	}
	l.loadHosts("", l.hosts...)
	if changes, err := l.reset(provision.ResetOptions{Data: true}); changes > 0 || hint.Of(err) != collector.LeaveOut {
		t.Errorf("%d changes: %v; %s", changes, err, hint.Of(err))
	}
	if s := l.status(); s.Healthy || slices.ContainsFunc(s.Findings, func(f provision.Finding) bool { return f.Code == "pki-outdated" }) {
		t.Errorf("%+v", s.Findings)
	}
}

func TestRunningMemberIsSavedWithoutAClientCertificate(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.put(0, "k1", "v")
	l.emptyDataDirs(0)
	if err := os.Remove(filepath.Join(l.cluster.PKI.Dir, "healthcheck-client.crt")); err != nil {
		t.Fatal(err)
	}
	l.mustRecover(provision.RecoverOptions{From: "controller-0", AboveKnown: true, BumpRevision: 1000})
	if s := l.status(); !s.Healthy || l.keys(0)["k1"] != "v" {
		t.Errorf("%+v", s)
	}
}

func TestSnapshotOfAnInterruptedApplyIsSuggested(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.mustBackup(snapshot.Place{Dir: workstation.Dir(l.cluster)})
	l.put(0, "k1", "v")
	ctx, cancel := context.WithCancel(l.context())
	defer cancel()
	o := l.opts
	o.Reporter = reporterFunc(func(e engine.Event) {
		if e.Kind == engine.Note && e.Step == "move data" {
			cancel()
		}
	})
	l.cluster.Hosts[0].Server.DataDir += "-new"
	if _, err := provision.Apply(ctx, l.cluster, o); err == nil {
		t.Fatal("apply was not interrupted")
	}
	l.load("")
	l.systemctl("stop", 0)
	l.emptyDataDirs(0)
	if s := l.status(); len(s.Findings) == 0 || !strings.Contains(s.Findings[0].Next, "/before-apply/") {
		t.Errorf("%+v", s.Findings)
	}
}

func TestUnitIsSetBackToBeforeANewAddress(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	const unit = "/etc/systemd/system/musterd.service"
	l.console(l.hosts[2], "cat "+unit+" >/etc/muster/old-unit")
	l.cluster.Hosts[2].InternalAddress = "127.0.46.13"
	l.mustApply()
	l.console(l.hosts[2], "cat /etc/muster/old-unit >"+unit+"; systemctl daemon-reload; systemctl stop musterd; systemctl start --no-block musterd")
	l.mustSuggest("muster apply")
	l.mustApply()
	if s := l.status(); !s.Healthy {
		t.Errorf("%+v", s)
	}
}
