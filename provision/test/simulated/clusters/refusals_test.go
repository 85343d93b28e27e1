package clusters

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/pki"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/preflight"
	"muster/provision/simulated"
)

// A refusal changes nothing, so the rows of a table share their hosts.

func (l *lab) mustSay(err error, texts ...string) {
	l.t.Helper()
	if err == nil {
		l.t.Fatal("the operation succeeded")
	}
	told := err.Error() + "\nhint: " + hint.Of(err)
	for _, text := range texts {
		if !strings.Contains(told, text) {
			l.t.Errorf("the error does not say %q:\n%s", text, told)
		}
	}
}

// A problem of one host is found before any host is changed. After its correction, apply succeeds.
func TestBareHostsAreRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3, func(i int, o *simulated.HostOptions) {
		if i == 0 {
			o.User = "ops"
		}
	})
	l.cluster.Hosts[0].SSH.User = "ops"
	inject := func(faults ...simulated.Faults) func() {
		return func() {
			for i, f := range faults {
				l.hosts[i].Inject(f)
			}
		}
	}
	onSecond := func(f simulated.Faults) func() { return inject(simulated.Faults{}, f) }
	peerPort := l.hosts[2].Ports().Peer
	for _, c := range []struct {
		name  string
		cause func()
		// blamed are the hosts with a problem in the preflight; nil if another step refuses.
		blamed []int
		want   []string
	}{
		{"wrong architecture", onSecond(simulated.Faults{Machine: "riscv64"}), []int{1}, []string{"controller-1: Linux on riscv64 is not supported"}},
		{"no systemd", onSecond(simulated.Faults{NoSystemd: true}), []int{1}, []string{"controller-1: systemd does not run on this host"}},
		{"disk full", onSecond(simulated.Faults{FreeSpace: 100 << 20}), []int{1},
			[]string{"controller-1: only 100 MiB are free for /var/lib/muster", "controller-1: only 100 MiB are free for /usr/local/bin"}},
		{"clock ahead", onSecond(simulated.Faults{ClockOffset: 90 * time.Second}), []int{1}, []string{"controller-1: the clock is 1m30", "ahead of"}},
		{"clock behind", onSecond(simulated.Faults{ClockOffset: -3 * time.Second}), []int{1}, []string{"controller-1: the clock is 3", "behind"}},
		{"problems on every host", inject(simulated.Faults{Machine: "i686"}, simulated.Faults{ClockOffset: -time.Hour, FreeSpace: 1 << 20}, simulated.Faults{NoSystemd: true}), []int{0, 1, 2},
			[]string{"controller-0: Linux on i686", "controller-1: only 1 MiB are free", "controller-1: the clock is 1h0m0", "controller-2: systemd does not run"}},
		{"sudo wants a password", inject(simulated.Faults{SudoPassword: true}), []int{0}, []string{"controller-0: ops cannot become root without a password"}},
		{"changed host key", onSecond(simulated.Faults{ChangedHostKey: true}), nil, []string{"controller-1", l.hosts[1].Fingerprint()}},
		{"port taken", func() {
			stranger, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(peerPort)))
			if err != nil {
				l.t.Fatal(err)
			}
			l.t.Cleanup(func() { _ = stranger.Close() })
		}, []int{2}, []string{fmt.Sprintf(`controller-2: port %d on 127.0.0.1 is used by ("stranger"`, peerPort)}},
		{"data directory is a link", func() {
			l.console(l.hosts[1], "mkdir -p /srv/elsewhere && ln -sfn /srv/elsewhere /var/lib/muster")
			l.t.Cleanup(func() { _ = os.Remove(filepath.Join(l.hosts[1].Path("/var/lib"), "muster")) })
		}, []int{1}, []string{"controller-1: /var/lib/muster is a symbolic link", "set dataDir to the real directory"}},
		{"name unknown to the host", func() { change(l.t, &l.cluster.Hosts[1].InternalAddress, "node1.invalid") }, []int{1},
			[]string{"controller-1: the name node1.invalid does not resolve on this host", "set internalAddress in the inventory to an address of this host"}},
	} {
		l.row(c.name, func(t *testing.T) {
			c.cause()
			before := l.snapshot()
			err := l.mustFail(c.want...)
			l.mustBeUntouched(before)
			var blamed []int
			if found := new(preflight.Error); errors.As(err, &found) {
				for _, p := range found.Problems {
					blamed = append(blamed, slices.IndexFunc(l.hosts, func(h *simulated.Host) bool { return h.Name() == p.Host }))
				}
			}
			if slices.Sort(blamed); !slices.Equal(slices.Compact(blamed), c.blamed) {
				t.Errorf("the preflight must refuse the hosts %v: %v", c.blamed, err)
			}
		})
	}
	l.row("no program", func(t *testing.T) {
		change(t, &l.opts.BinaryDir, t.TempDir())
		before := l.snapshot()
		err := l.mustFail("preflight: no binary to install")
		var failure *provision.Failure
		if !errors.Is(err, provision.ErrNoProgram) || !errors.As(err, &failure) || failure.Details() != "" {
			t.Errorf("error %v with details\n%s", err, failure.Details())
		}
		l.mustBeUntouched(before)
	})
	l.mustApply()
}

func TestResetOfACopy(t *testing.T) {
	t.Parallel()
	const location = "/var/lib/muster-test-store"
	const backup = "backup: {to: " + location + ", every: 1s}\n"
	l := newLab(t, 2)
	l.makeDirectory(location)
	l.loadHosts(backup, l.hosts[0])
	l.mustApply()
	l.awaitArchived(l.put(0, "k1", "v"), 1)
	saved := l.saveSnapshot()
	l.await("the spare host has the backup", func() bool { // the original goes on writing
		mounted := l.hosts[1].Path(location)
		return errors.Join(os.RemoveAll(mounted), os.CopyFS(mounted, os.DirFS(l.hosts[0].Path(location)))) == nil
	})
	l.loadHosts(backup, l.hosts[1])
	l.restoreByDefault(saved)

	var question, kept string
	l.mustReset(provision.ResetOptions{
		Data:    true,
		Confirm: func(removal map[string][]string) (bool, error) { question = fmt.Sprint(removal); return true, nil },
		Kept:    func(k provision.KeptData) { kept += k.Path + ": " + k.What + "\n" },
	})
	// The copy may have become production, so its warning must not be milder than that of the original.
	if !strings.Contains(question, "THIS COPY OF CLUSTER test IS SERVING: its clients, such as Kubernetes, lose their database") {
		t.Errorf("the question is about %s", question)
	}
	if !strings.Contains(kept, location+": DO NOT DELETE") {
		t.Errorf("the data that stays:\n%s", kept)
	}

	kept = "" // the copy has ended, and the location is still that of the original
	l.mustReset(provision.ResetOptions{Data: true, Kept: func(k provision.KeptData) { kept += k.String() + "\n" }})
	if !strings.Contains(kept, location+" (the continuous backup, which other members may need") || strings.Contains(kept, "to delete") {
		t.Errorf("the data that stays after a second reset:\n%s", kept)
	}
}

func TestInstalledHostIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.opts.SSH.RetryFor = 100 * time.Millisecond
	id := l.mustApply().Status.ClusterID
	saved := l.saveSnapshot()
	damaged, noCA, otherCA := filepath.Join(l.dir, "damaged.db"), filepath.Join(l.dir, "no-pki"), filepath.Join(l.dir, "other-pki")
	content, err := os.ReadFile(saved)
	if err != nil {
		t.Fatal(err)
	}
	content[len(content)/2] ^= 1
	applied := time.Now().Unix() // a CA of the same second would count as outdated
	l.await("the next second", func() bool { return time.Now().Unix() > applied })
	_, _, err = pki.Open(otherCA, pki.Keys{}).Ensure(t.Context(), desired.Certificates(l.cluster))
	if err := errors.Join(err, os.WriteFile(damaged, content, 0o600)); err != nil {
		t.Fatal(err)
	}

	apply := func() error { _, err := l.apply(); return err }
	reset := func() error { _, err := l.reset(provision.ResetOptions{Data: true}); return err }
	declineReset := func() error {
		_, err := l.reset(provision.ResetOptions{Data: true, Confirm: func(removal map[string][]string) (bool, error) {
			if !strings.Contains(fmt.Sprint(removal), "CLUSTER test IS SERVING") {
				l.t.Errorf("the question is about %q", removal)
			}
			return false, nil
		}})
		if failed := l.events.texts(engine.Failed); !errors.Is(err, provision.ErrDeclined) || len(failed) > 0 {
			l.t.Errorf("error %v, failures %q", err, failed)
		}
		return err
	}
	restoreFrom := func(file string) func() error {
		return func() error {
			_, err := l.restore(file, func(restore.Loss) (bool, error) { return false, errors.New("asked") })
			return err
		}
	}
	set := func(field *string, value string) func() { return func() { change(l.t, field, value) } }
	inject := func(f simulated.Faults) func() { return func() { l.hosts[0].Inject(f) } }
	nothing, host := func() {}, &l.cluster.Hosts[0]
	outsideData := func() []string {
		return slices.DeleteFunc(files(l.t, l.hosts[0]), func(f string) bool { return strings.HasPrefix(f, dataDir+"/") })
	}
	for _, c := range []struct {
		name      string
		cause     func()
		operation func() error
		want      []string
	}{
		{"another cluster", set(&l.cluster.Name, "other"), apply, []string{`belongs to cluster "test"`}},
		{"another token", set(&l.cluster.Token, "other"), apply, []string{`(token "other")`}},
		{"another member", set(&host.Name, "other"), apply, []string{`is member "controller-0" and cannot be renamed to "other"`}},
		{"data directory in the old one", set(&host.Server.DataDir, dataDir+"/other"), apply, []string{"the data cannot move from /var/lib/muster"}},
		{"no CA", set(&l.cluster.PKI.Dir, noCA), apply, []string{"restore that directory"}},
		{"another CA", set(&l.cluster.PKI.Dir, otherCA), apply,
			[]string{"controller-0: this host trusts a different CA (SHA-256 ", "set pki.dir to the directory that this cluster was created with"}},
		{"reset declined", nothing, declineReset, nil},
		{"reset of another cluster", set(&l.cluster.Name, "other"), reset, []string{`belongs to cluster "test", not to "other"`}},
		{"restore of a missing file", nothing, restoreFrom("/no/snapshot.db"), []string{"/no/snapshot.db"}},
		{"restore of a damaged file", nothing, restoreFrom(damaged), []string{"does not match its content"}},
		{"restore without space", inject(simulated.Faults{FreeSpace: 300 << 20}), restoreFrom(saved), []string{"restoring the snapshot needs"}},
		{"restore without the host", inject(simulated.Faults{RefuseConnections: true}), restoreFrom(saved), []string{"controller-0"}},
	} {
		l.row(c.name, func(t *testing.T) {
			c.cause()
			before := outsideData()
			l.mustSay(c.operation(), c.want...)
			if after, changed := outsideData(), l.events.texts(engine.Changed); !slices.Equal(before, after) || len(changed) > 0 {
				t.Errorf("changes %q:\nbefore %q\nafter  %q", changed, before, after)
			}
			if exists(t, noCA) {
				t.Error("another CA was created")
			}
		})
	}

	moved := l.cluster.PKI.Dir + ".moved"
	if err := os.Rename(l.cluster.PKI.Dir, moved); err != nil {
		t.Fatal(err)
	}
	l.cluster.PKI.Dir = moved
	if report := l.mustApply(); report.Changes != 0 || report.Status.ClusterID != id {
		t.Errorf("with the CA in another directory: %+v", report)
	}
}
