package clusters

import (
	"context"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/simulated"
	"muster/provision/snapshot"
)

func TestNewClusterHasAnIDOfItsOwn(t *testing.T) {
	t.Parallel()
	for name, extra := range map[string]string{"default": "", "token": "token: etcd-cluster-test\n"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 1)
			l.load(extra)
			first := l.mustApply().Status.ClusterID
			l.mustReset(provision.ResetOptions{Data: true})
			l.opts.Approved = l.mustPlan().Fingerprint()
			second := l.mustApply().Status.ClusterID
			if same := first == second; same != (extra != "") {
				t.Errorf("cluster %s has followed cluster %s", second, first)
			}
		})
	}
}

// The first run has written one unit. A reboot could start that member at any time.
func TestInterruptedFirstApplyKeepsItsToken(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	const unit = "/etc/systemd/system/musterd.service"
	l.cut(point{step: "unit", count: 1, host: "controller-0"}, func(ctx context.Context, o provision.Options) error {
		_, err := provision.Apply(ctx, l.cluster, o)
		return err
	})
	suffix := tokenSuffix.FindString(l.sh(0, "cat "+unit))
	l.must(os.RemoveAll(l.hosts[1].Path(unit)))
	l.freshClone()
	l.mustApply()
	for i := range l.hosts {
		if now := tokenSuffix.FindString(l.sh(i, "cat "+unit)); now != suffix || now == "" {
			t.Errorf("the token on host %d ends with %q, and that of the first run with %q", i, now, suffix)
		}
	}
}

// So kubeadm, and muster 0.11.0, write the configuration of a member.
func TestMemberStartsWithoutTheSuffixOfItsToken(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	id := l.mustApply().Status.ClusterID
	unit := l.hosts[0].Path("/etc/systemd/system/musterd.service")
	text, err := os.ReadFile(unit)
	suffix := regexp.MustCompile(`\+[0-9a-f]{16}`)
	if err != nil || !suffix.Match(text) {
		t.Fatalf("the unit has no suffix (%v): %s", err, text)
	}
	if err := os.WriteFile(unit, suffix.ReplaceAll(text, nil), 0o644); err != nil {
		t.Fatal(err)
	}
	l.console(l.hosts[0], "systemctl daemon-reload; systemctl restart musterd")
	if report := l.mustApply(); report.Status.ClusterID != id {
		t.Errorf("the cluster is %s, and was %s", report.Status.ClusterID, id)
	}
}

func TestFreshCloneNoticesThatTheDataWasRolledBack(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.systemctl("stop", 0)
	setBack := l.copyData(0)
	l.systemctl("start --no-block", 0)
	l.put(0, "lost", "v")
	l.status()
	l.systemctl("stop", 0)
	setBack()
	l.systemctl("start --no-block", 0)
	for _, key := range []string{"a", "b", "c"} {
		l.put(0, key, "v")
	}
	for range 2 {
		l.freshClone()
		l.mustSuggest("muster recover --from controller-0")
	}
	l.freshClone()
	l.mustFail("the members were rolled back")
}

func TestFreshCloneRestoresAboveTheHighestRevision(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	var reached int64
	for range 20 {
		reached = l.put(0, "k", "v")
	}
	l.status()
	l.systemctl("stop", 0)
	l.sh(0, "rm -rf "+dataDir+"/*")
	l.freshClone()
	how := provision.RestoreOptions{File: saved.Path, AboveKnown: true, BumpRevision: 1, Confirm: agree}
	report, err := provision.Restore(l.context(), l.cluster, l.opts, how)
	l.must(err)
	if report.Revision <= reached {
		t.Errorf("the cluster begins at revision %d, but clients have seen %d", report.Revision, reached)
	}
}

func TestAutomaticSnapshotsOutliveTheCheckout(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	empty := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	kept := func() string {
		t.Helper()
		l.freshClone()
		files := l.glob(0, dataDir+".before-repair/*.db")
		if len(files) != 1 {
			t.Fatalf("the host has %q", files)
		}
		return "controller-0:" + dataDir + ".before-repair/" + files[0]
	}
	l.put(0, "k1", "before the apply")
	l.load("server: {flags: {snapshot-count: 20000}}\n")
	l.mustApply()
	kept()

	l.put(0, "k2", "before the restore")
	l.mustRestore(empty.Path, agree)
	file := kept()
	listed := provision.ListBackups(l.context(), l.cluster, l.opts, provision.ArchivePlace(l.cluster))
	if !slices.ContainsFunc(slices.Concat(listed.Scheduled, listed.Automatic), func(m snapshot.Manifest) bool { return m.Path == file }) {
		t.Errorf("backup list lacks %s: %+v", file, listed)
	}
	l.mustRestore(file, agree)
	l.mustHaveKeys("k1", "k2")
}

// The free space is enough for the member, but less than the reserve that snapshots leave.
func TestAutomaticSnapshotSparesAFullDisk(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.hosts[0].Inject(simulated.Faults{FreeSpace: 900 << 20})
	l.load("server: {flags: {snapshot-count: 20000}}\n")
	for _, operation := range []func(){func() { l.mustApply() }, func() { l.mustRestore(saved.Path, agree) }} {
		operation()
		l.mustHaveWarned("no host keeps a copy of the snapshot (controller-0 has only 900 MiB free)")
		if files := l.glob(0, dataDir+".before-repair/*"); len(files) > 0 {
			t.Errorf("the host has %q", files)
		}
	}
}

func TestAutomaticSnapshotDoesNotNeedTheKubeletsSettings(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.console(l.hosts[0], "mkdir -p /var/lib/kubelet/kubeadm-flags.env") // cat fails on it
	l.load("server: {flags: {snapshot-count: 20000}}\n")
	l.mustApply()
	l.mustHaveWarned("the eviction thresholds of the kubelet are unknown")
	if files := l.glob(0, dataDir+".before-repair/*.db"); len(files) != 1 {
		t.Errorf("the host has %q", files)
	}
}

func TestCopyEndsWithItsData(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.loadHosts("", l.hosts[0])
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.must(l.hosts[0].Close())
	l.loadHosts("", l.hosts[1])
	l.accepts(provision.LostWrites)
	restore := func(isCopy bool) (*provision.RestoreReport, error) {
		how := provision.RestoreOptions{File: saved.Path, BumpRevision: bumpRevision, Copy: isCopy, Confirm: agree}
		return provision.Restore(l.context(), l.cluster, l.opts, how)
	}
	for range 2 {
		_, err := restore(true)
		l.must(err)
	}
	if _, err := restore(false); err == nil || !strings.Contains(err.Error(), "cannot become its replacement") {
		t.Fatalf("a replacement on the hosts of a copy: %v", err)
	}
	l.mustReset(provision.ResetOptions{Data: true})
	report, err := restore(false)
	l.must(err)
	if report.Copy {
		t.Error("the replacement is a copy")
	}
}
