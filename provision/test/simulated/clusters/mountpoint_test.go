package clusters

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/internal/operation/recovery"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/snapshot"
	"muster/provision/test/support/installers"
)

func (l *lab) mount(host int, dir string) {
	l.t.Helper()
	if err := l.hosts[host].Mount(dir); err != nil {
		l.t.Fatal(err)
	}
}

func (l *lab) unmount(host int, dir string) {
	l.t.Helper()
	if err := l.hosts[host].Unmount(dir); err != nil {
		l.t.Fatal(err)
	}
}

// glob returns the last elements of the paths on a host that match a pattern.
func (l *lab) glob(host int, pattern string) []string {
	l.t.Helper()
	names, err := filepath.Glob(filepath.Join(l.hosts[host].Path("/"), pattern))
	if err != nil {
		l.t.Fatal(err)
	}
	for i := range names {
		names[i] = filepath.Base(names[i])
	}
	return names
}

func TestReplaceAtAMountPoint(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mount(2, "/var/lib/muster")
	earlier := "muster.replaced-" + l.mustApply().Status.Members[2].ID
	l.put(0, "k1", "v")

	l.sh(2, "systemctl stop musterd")
	l.unmount(2, "/var/lib/muster")
	if _, err := provision.Replace(l.context(), l.cluster, l.opts, "controller-2"); err == nil ||
		!strings.Contains(err.Error(), "is not mounted") {
		t.Fatalf("replace without the disk: %v", err)
	}
	l.mount(2, "/var/lib/muster")

	// A restore brings back member IDs that were replaced before.
	l.sh(2, "cd /var/lib/muster && mkdir "+earlier+" && echo earlier >"+earlier+"/member.json && echo damaged >member.json")
	l.mustReplace("controller-2")
	if got := l.sh(2, "cd /var/lib/muster && cat "+earlier+"/member.json "+earlier+"-2/member.json && ls -d lost+found"); got != "earlier\ndamaged\nlost+found\n" {
		t.Errorf("the disk has %q", got)
	}
	if got := l.keys(2); got["k1"] != "v" {
		t.Errorf("the new member has %v", got)
	}

	l.load("heal: true\n")
	l.sh(2, "systemctl stop musterd && echo damaged >/var/lib/muster/member.json && systemctl start --no-block musterd")
	l.await("the member finds the damage", func() bool { return l.hosts[2].UnitState("musterd")["SubState"] == "auto-restart" })
	if _, err := provision.Heal(l.context(), l.cluster, l.opts); err == nil || !strings.Contains(err.Error(), "damaged again") {
		t.Errorf("heal within a day: %v", err)
	}
}

func TestRestoreRecoverAndResetAtAMountPoint(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mount(0, "/var/lib/muster")
	l.mustApply()
	l.put(0, "k1", "old")
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.put(0, "k1", "new")
	l.mustRestore(saved.Path, agree)
	l.sh(0, "systemctl stop musterd")
	_, err := provision.Recover(l.context(), l.cluster, l.opts,
		provision.RecoverOptions{BumpRevision: bumpRevision, Confirm: func(recovery.Choice) (bool, error) { return true, nil }})
	if err != nil {
		l.fatal(err)
	}
	if got := l.keys(0); got["k1"] != "old" {
		t.Errorf("the member has %v", got)
	}
	if copies := l.glob(0, "/var/lib/muster/muster.before-restore-*/member.json"); len(copies) != 2 {
		t.Errorf("%d copies are on the disk, want 2", len(copies))
	}
	if beside := l.glob(0, "/var/lib/muster.*"); len(beside) > 0 {
		t.Errorf("the root disk has %v", beside)
	}

	l.mustReset(provision.ResetOptions{Data: true, Confirm: func(map[string][]string) (bool, error) { return true, nil }})
	if left := slices.Concat(l.glob(0, "/var/lib/muster/*"), l.glob(0, "/etc/muster")); !slices.Equal(left, []string{"lost+found"}) {
		t.Errorf("after the reset the host has %v", left)
	}
	l.mustReset(provision.ResetOptions{Data: true,
		Confirm: func(map[string][]string) (bool, error) { return false, errors.New("there is nothing to remove") }})
}

func TestApplyWaitsForTheDiskInFstab(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.sh(0, `printf '# /dev/sdc /var ext4 defaults\n/dev/sda / ext4 defaults 0 1\n/dev/sdd /var/lib ext4 noauto\n/dev/sdb /var/lib/muster/ ext4 nofail 0 2' >/etc/fstab`)
	l.mustFail("controller-0", "is not mounted at /var/lib/muster")
	l.mount(0, "/var/lib/muster")
	l.mustApply()
}

// The old and the new member of a static pod have the same data directory.
func TestAdoptAtAMountPoint(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Kubeadm, 1, func(c *installers.Cluster) {
		if err := c.Hosts[0].Mount("/var/lib/etcd"); err != nil {
			t.Fatal(err)
		}
	})
	a.load(stacked)
	ctx, cancel := context.WithCancel(a.context())
	defer cancel()
	opts := a.opts
	opts.Reporter = cutAt(t, point{step: "start", count: 1}, cancel) // the new pod runs
	if _, err := provision.Adopt(ctx, a.cluster, opts, provision.AdoptOptions{}); err == nil {
		t.Fatal("the adoption was not interrupted")
	}
	a.undo()
	a.thereAndBack()
	if beside := a.glob(0, "/var/lib/etcd.*"); len(beside) > 0 {
		t.Errorf("the root disk has %v", beside)
	}
}
