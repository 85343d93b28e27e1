package clusters

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/workstation"
)

func (l *lab) reset(o provision.ResetOptions) (int, error) {
	l.t.Helper()
	l.events.reset()
	if o.Confirm == nil {
		o.Confirm = func(map[string][]string) (bool, error) { return true, nil }
	}
	return provision.Reset(l.context(), l.cluster, l.opts, o)
}

func (l *lab) mustReset(o provision.ResetOptions) int {
	l.t.Helper()
	changes, err := l.reset(o)
	if err != nil {
		l.fatal(err)
	}
	return changes
}

func exists(t *testing.T, path string) bool {
	t.Helper()
	_, err := os.Lstat(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return err == nil
}

func TestResetKeepsTheData(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	id := l.mustApply().Status.ClusterID
	stranger := l.hosts[0].Path("/usr/local/bin/etcd")
	if err := os.WriteFile(stranger, []byte("not ours"), 0o755); err != nil {
		t.Fatal(err)
	}
	var shown map[string][]string
	changes := l.mustReset(provision.ResetOptions{Confirm: func(removal map[string][]string) (bool, error) {
		shown = removal
		return true, nil
	}})
	if changes == 0 || len(shown) != 3 || !slices.Contains(shown["controller-1"], "/usr/local/bin/musterd") {
		t.Errorf("%d changes; shown before: %v", changes, shown)
	}
	for _, h := range l.hosts {
		for path, want := range map[string]bool{
			"/usr/local/bin/musterd": false, "/usr/local/bin/etcdctl": false, "/etc/muster/pki": false,
			"/etc/systemd/system/musterd.service": false, "/etc/muster/cluster.json": true, "/var/lib/muster": true,
		} {
			if got := exists(t, h.Path(path)); got != want {
				t.Errorf("%s: %s exists: %v, want %v", h.Name(), path, got, want)
			}
		}
	}
	if !exists(t, stranger) {
		t.Error("reset removed what is not ours")
	}
	if n := l.mustReset(provision.ResetOptions{}); n != 0 {
		t.Errorf("the second reset made %d changes: %q", n, l.events.texts(engine.Changed))
	}
	if again := l.mustApply().Status.ClusterID; again != id {
		t.Errorf("cluster %s came back as %s", id, again)
	}
}

func TestResetSavesASnapshot(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	var saved string
	erase := provision.ResetOptions{Data: true, Saved: func(file string) { saved = file }}
	obstacle := filepath.Join(workstation.BackupsBesidePKI(l.cluster), "before-reset")
	if err := errors.Join(os.MkdirAll(filepath.Dir(obstacle), 0o700), os.WriteFile(obstacle, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if changes, err := l.reset(erase); changes > 0 || !strings.Contains(hint.Of(err), "--accept-risk only-copy") {
		t.Fatalf("without a snapshot: %d changes, error %v", changes, err)
	}
	l.accepts(provision.LostWrites)
	l.mustReset(erase)
	l.accepts()

	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	l.mustApply()
	l.put(0, "precious", "v")
	l.mustReset(erase)
	if report, _ := l.restoreByDefault(saved); report.Snapshot.Keys == 0 {
		t.Errorf("%s has no key", saved)
	}
}

// The members have stopped when it turns out that their data cannot be read.
func TestResetStartsTheMembersAgain(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.put(0, "k1", "v")
	l.opts.Reporter = reporterOf(func(e engine.Event) {
		if e.Kind == engine.Changed && strings.HasPrefix(e.Text, "stopped ") {
			dir := filepath.Join(workstation.BackupsBesidePKI(l.cluster), "before-reset")
			l.must(errors.Join(os.Remove(dir), os.WriteFile(dir, nil, 0o600)))
		}
	})
	if _, err := l.reset(provision.ResetOptions{Data: true}); !strings.Contains(hint.Of(err), "nothing was deleted") {
		t.Fatalf("got %v", err)
	}
	l.mustHaveKeys("k1")
}

type reporterOf func(engine.Event)

func (r reporterOf) Report(e engine.Event) { r(e) }

// After a reset without --data the hosts have no server that could read their data.
func TestSecondResetSavesTheKeptData(t *testing.T) {
	servers(t, func(t *testing.T, server string) {
		l := newLab(t, 1)
		l.load(server)
		l.mustApply()
		l.put(0, "k1", "v")
		l.mustReset(provision.ResetOptions{})
		var saved string
		l.mustReset(provision.ResetOptions{Data: true, Saved: func(file string) { saved = file }})
		l.restoreByDefault(saved)
		l.mustHaveKeys("k1")
	})
}

func TestOutlookOfARemoval(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	var got provision.Outlook
	decline := provision.ResetOptions{Review: func(o provision.Outlook) (bool, error) { got, got.Removal = o, nil; return false, nil }}
	check := func(what string, err error, want provision.Outlook) {
		t.Helper()
		if !errors.Is(err, provision.ErrDeclined) || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: error %v, outlook %+v, want %+v", what, err, got, want)
		}
	}
	_, err := l.reset(decline)
	check("reset", err, provision.Outlook{Serves: true, Members: 3, Voters: 3})
	one := provision.Outlook{Serves: true, Elsewhere: true, Members: 1, Voters: 1, Others: 2, Working: 2}
	_, err = provision.Remove(l.context(), l.cluster, l.opts, "controller-2", decline)
	check("remove", err, one)
	some, _ := provision.Select(l.cluster, []string{"controller-2"})
	_, err = provision.Reset(l.context(), some, l.opts, decline)
	check("reset of one host", err, one)

	if _, err := provision.Reset(l.context(), some, l.opts, provision.ResetOptions{Data: true}); err != nil {
		t.Fatal(err)
	}
	one.Serves = false
	_, err = provision.Remove(l.context(), l.cluster, l.opts, "controller-2", decline)
	check("remove of an empty host", err, one)
}

func TestResetWithData(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.mustReset(provision.ResetOptions{Data: true})
	h := l.hosts[0]
	for _, path := range []string{"/var/lib/muster", "/etc/muster"} {
		if exists(t, h.Path(path)) {
			t.Errorf("%s is still there", path)
		}
	}
	passwd, err := os.ReadFile(h.Path("/etc/passwd"))
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(passwd), "muster") {
		t.Errorf("the user is still there:\n%s", passwd)
	}
	if !exists(t, filepath.Join(l.cluster.PKI.Dir, "ca.crt")) {
		t.Error("the CA on the workstation is gone")
	}
	l.mustApply()
}

// An account that the host had before stays when everything else goes.
func TestResetKeepsAForeignAccount(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	h := l.hosts[0]
	l.console(h, "groupadd --system muster && useradd --system --gid muster --comment ours muster")
	l.mustApply()
	l.mustReset(provision.ResetOptions{Data: true})
	if out, status := h.Console(l.context(), "getent passwd muster && getent group muster"); status != 0 {
		t.Errorf("the account is gone: %s", out)
	}
}

func TestResetLeavesForeignDataAlone(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	data := l.hosts[0].Path("/var/lib/muster/precious")
	if err := os.MkdirAll(filepath.Dir(data), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(data, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := l.reset(provision.ResetOptions{Data: true})
	if err == nil || !strings.Contains(err.Error(), "contains data, and no record says that it belongs to this cluster") {
		t.Fatalf("error %v", err)
	}
	if !exists(t, data) {
		t.Error("the data is gone")
	}
}
