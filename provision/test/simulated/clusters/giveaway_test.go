package clusters

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/internal/operation/recovery"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/simulated"
	"muster/provision/snapshot"
)

// marker repeats no part of itself, so compression leaves it readable.
const marker = "Zq7-Xw3_Kp9+Vb2=Hn5"

// marked returns the files of a host that have the marker.
func (l *lab) marked(h *simulated.Host) (names []string) {
	l.t.Helper()
	root := h.Path("/")
	err := filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			var content []byte
			if content, err = os.ReadFile(name); bytes.Contains(content, []byte(marker)) {
				names = append(names, path.Join("/", strings.TrimPrefix(name, root)))
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // a member runs
			return nil
		}
		return err
	})
	if err != nil {
		l.t.Fatal(err)
	}
	return names
}

// mustGiveAway resets hosts on which an operation has left a copy that matches a pattern.
func (l *lab) mustGiveAway(pattern string) (kept []provision.KeptData) {
	l.t.Helper()
	covers := func(pattern, file string) bool {
		for ; file != "/"; file = path.Dir(file) {
			if ok, _ := path.Match(pattern, file); ok {
				return true
			}
		}
		return false
	}
	if before := l.marked(l.hosts[0]); !slices.ContainsFunc(before, func(file string) bool { return covers(pattern, file) }) {
		l.t.Fatalf("the operation has left no %s, only %q", pattern, before)
	}
	var shown map[string][]string
	l.mustReset(provision.ResetOptions{Data: true, Kept: func(k provision.KeptData) { kept = append(kept, k) },
		Confirm: func(removal map[string][]string) (bool, error) {
			shown = removal
			return true, nil
		}})
	for _, k := range kept {
		if text := strings.Join(shown[k.Host], "\n"); !strings.Contains(text, k.Path) || !strings.Contains(text, k.Delete) {
			l.t.Errorf("the confirmation does not name %+v:\n%s", k, text)
		}
	}
	for _, h := range l.hosts {
		for _, file := range l.marked(h) {
			if !slices.ContainsFunc(kept, func(k provision.KeptData) bool { return k.Host == h.Name() && covers(k.Path, file) }) {
				l.t.Errorf("%s still has the data in %s; the result names %+v", h.Name(), file, kept)
			}
		}
		if exists(l.t, h.Path("/etc/muster/restore.json")) {
			l.t.Errorf("%s remembers a restore, so apply would refuse it", h.Name())
		}
	}
	return kept
}

// crash lets the first host reboot before a command of an operation.
func (l *lab) crash(before string, operation func() error) {
	l.t.Helper()
	l.hosts[0].Inject(simulated.Faults{RebootBefore: before})
	if err := operation(); err == nil {
		l.t.Fatalf("the operation has not run %q", before)
	}
}

// cut ends an operation at a change.
func (l *lab) cut(at point, operation func(context.Context, provision.Options) error) {
	l.t.Helper()
	ctx, cancel := context.WithCancel(l.context())
	defer cancel()
	opts := l.opts
	opts.Reporter = cutAt(l.t, at, cancel)
	if err := operation(ctx, opts); err == nil {
		l.t.Fatalf("the operation has not reported the change %v", at)
	}
}

func TestResetLeavesOnlyWhatItNames(t *testing.T) {
	t.Parallel()
	const data, ssd = "/var/lib/muster", "/mnt/ssd/muster"
	restoring := func(l *lab) func() error {
		saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
		return func() error { _, err := l.restore(saved.Path, agree); return err }
	}
	recovering := func(l *lab) func() error {
		l.systemctl("stop", 0)
		return func() error {
			_, err := l.recover(provision.RecoverOptions{Confirm: func(recovery.Choice) (bool, error) { return true, nil }})
			return err
		}
	}
	moving := func(l *lab) func() error {
		l.cluster.Hosts[0].Server.DataDir = ssd
		return func() error { _, err := l.apply(); return err }
	}
	moveUpToTheUnit := func(l *lab) {
		moving(l)
		l.cut(point{step: "move data", count: 3}, func(ctx context.Context, o provision.Options) error {
			_, err := provision.Apply(ctx, l.cluster, o)
			return err
		})
	}
	// These programs run to their end on a simulated host, so the test writes what a kill leaves.
	killed := func(file string) func(*lab) {
		return func(l *lab) { l.sh(0, "mkdir -p "+path.Dir(file)+" && echo "+marker+" >"+file) }
	}
	for name, c := range map[string]struct {
		interrupt func(*lab)
		leaves    string
	}{
		"restore, in the upload":    {func(l *lab) { l.crash("sync /var/lib/.muster-new-muster.restore.db", restoring(l)) }, "/var/lib/.muster-new-*"},
		"restore, before the start": {func(l *lab) { l.crash("mv -fT "+data+" ", restoring(l)) }, data + ".restore.db"},
		"recover, after the export": {func(l *lab) { l.crash("mv -fT "+data+".source.restoring/state.db ", recovering(l)) }, data + ".source.restoring"},
		"recover, in the copy":      {killed(data + ".salvage/kv/1"), data + ".salvage"},
		"recover, in the export":    {killed(data + ".salvage.db.part"), data + ".salvage.db.part"},
		"restore for etcd":          {killed(data + ".restoring/member/snap/db"), data + ".restoring"},
		"continuous backup, read":   {killed("/var/tmp/muster-archive-ABC234/state.db"), "/var/tmp/muster-archive-*"},
		"scheduled snapshot":        {killed("/var/backups/muster/.test.part"), "/var/backups/muster/.test.part"},
		"move, in the copy":         {func(l *lab) { l.crash("sync -f "+ssd, moving(l)) }, ssd},
		"move, after the unit":      {moveUpToTheUnit, ssd},
		"move, after the start":     {func(l *lab) { l.crash("mv -fT "+data+" ", moving(l)) }, ssd},
		"move, given up":            {func(l *lab) { moveUpToTheUnit(l); l.load("") }, ssd},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 1)
			l.mustApply()
			l.put(0, "secret", marker)
			c.interrupt(l)
			if kept := l.mustGiveAway(c.leaves); len(kept) > 0 {
				t.Errorf("kept: %+v", kept)
			}
		})
	}
	t.Run("adopt", func(t *testing.T) {
		t.Parallel()
		a := newAdoption(t, oldetcd.Etcdadm, 1)
		if _, err := a.clients[0].Put(a.context(), "secret", marker); err != nil {
			t.Fatal(err)
		}
		a.crash("systemctl enable", func() error { _, err := a.adopt(provision.AdoptOptions{}); return err })
		if kept := a.mustGiveAway(data + ".restore.db"); len(kept) != 1 || kept[0].Delete != "muster exec controller-0 -- rm -rf /var/lib/etcd" {
			t.Errorf("kept: %+v", kept)
		}
	})
}

// The inventory no longer has the directory, and another cluster uses it, too.
func TestResetNamesScheduledSnapshots(t *testing.T) {
	t.Parallel()
	const foreign = "/srv/snapshots/test-2-20260101T000000Z-r1.db"
	l := newLab(t, 1)
	l.load("backup: {schedule: daily, directory: /srv/snapshots}\n")
	l.mustApply()
	l.put(0, "secret", marker)
	l.sh(0, "systemctl start musterd-backup.service && echo other >"+foreign)
	l.load("")
	kept := l.mustGiveAway("/srv/snapshots")
	if len(kept) != 1 || !strings.HasSuffix(kept[0].What, ": 1") {
		t.Fatalf("kept: %+v", kept)
	}
	l.sh(0, "sh -c "+strings.TrimPrefix(kept[0].Delete, "muster exec controller-0 -- "))
	if left := l.glob(0, "/srv/snapshots/*"); !slices.Equal(left, []string{path.Base(foreign)}) {
		t.Errorf("%s leaves %q", kept[0].Delete, left)
	}
}

func TestResetDeletesTheSnapshotsOfFormerHosts(t *testing.T) {
	servers(t, func(t *testing.T, server string) {
		l := newLab(t, 2)
		l.loadHosts(server, l.hosts[0])
		l.mustApply()
		l.put(0, "secret", marker)
		l.sh(0, "systemctl start musterd-backup.service")
		l.loadHosts(server, l.hosts[1])
		l.mustApply()
		l.loadHosts(server, l.hosts[0])
		l.mustReset(provision.ResetOptions{Data: true, Kept: func(k provision.KeptData) { t.Errorf("kept: %+v", k) }})
		if left := append(l.marked(l.hosts[0]), l.glob(0, "/var/backups/muster/*")...); len(left) > 0 {
			t.Errorf("the former host still has %q", left)
		}
	})
}

// The directory is shared with the original, whose member has the same name.
func TestSnapshotsOfACopyGoWithIt(t *testing.T) {
	t.Parallel()
	for name, written := range map[string]bool{"drill": false, "staging": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 2)
			l.loadHosts("", l.hosts[0])
			l.mustApply()
			l.put(0, "secret", marker)
			l.sh(0, "systemctl start musterd-backup.service")
			saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})

			l.loadHosts("", l.hosts[1])
			l.cluster.Hosts[0].Name = "controller-0"
			how := provision.RestoreOptions{File: saved.Path, BumpRevision: bumpRevision, Copy: true, Confirm: agree}
			_, err := provision.Restore(l.context(), l.cluster, l.opts, how)
			l.must(err)
			if written {
				l.put(0, "own", "value")
			}
			l.sh(0, "systemctl start musterd-backup.service")
			const dir = "/var/backups/muster"
			l.must(os.CopyFS(l.hosts[1].Path(dir), os.DirFS(l.hosts[0].Path(dir))))
			var file string
			l.mustReset(provision.ResetOptions{Data: true, Saved: func(saved string) { file = saved }})
			if left, want := l.glob(1, dir+"/*"), l.glob(0, dir+"/*"); !slices.Equal(left, want) {
				t.Errorf("the host has %q, and the snapshots of the original are %q", left, want)
			}
			if (file != "") != written {
				t.Errorf("reset has saved %q", file)
			}
		})
	}
}
