package clusters

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/simulated"
	"muster/provision/test/support/testenv"
)

// mustFail applies and demands an error with each of these texts in its cause or its hint.
func (l *lab) mustFail(texts ...string) error {
	l.t.Helper()
	_, err := l.apply()
	l.mustSay(err, texts...)
	return err
}

// files lists what is on a host, with sizes, so that any change shows. The
// lock and the file that tells when the host was booted may come and go.
func files(t *testing.T, h *simulated.Host) []string {
	t.Helper()
	root := h.Path("/")
	var all []string
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(path, root)
		if name == "/run/muster.lock" || strings.HasPrefix(name, "/proc") {
			return nil
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		size := info.Size()
		if d.IsDir() {
			size = 0
		}
		all = append(all, fmt.Sprintf("%s %v %d", name, info.Mode(), size))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// mustBeUntouched demands that a failed apply has changed nothing anywhere.
func (l *lab) mustBeUntouched(before [][]string) {
	l.t.Helper()
	for i, h := range l.hosts {
		if after := files(l.t, h); !slices.Equal(before[i], after) {
			l.t.Errorf("%s was changed:\nbefore %q\nafter  %q", h.Name(), before[i], after)
		}
	}
	if changed := l.events.texts(engine.Changed); len(changed) > 0 {
		l.t.Errorf("changes were reported: %q", changed)
	}
	if _, err := os.Stat(l.cluster.PKI.Dir); !errors.Is(err, fs.ErrNotExist) {
		l.t.Errorf("certificates were made: %v", err)
	}
}

func (l *lab) snapshot() [][]string {
	l.t.Helper()
	var all [][]string
	for _, h := range l.hosts {
		all = append(all, files(l.t, h))
	}
	return all
}

// asUser makes the hosts of a lab ones that a user other than root logs in to.
func asUser(doas bool) func(int, *simulated.HostOptions) {
	return func(_ int, o *simulated.HostOptions) { o.User, o.Doas = "ops", doas }
}

func (l *lab) loginAs(user string) {
	for i := range l.cluster.Hosts {
		l.cluster.Hosts[i].SSH.User = user
	}
}

func TestApplyAsAnotherUser(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3, func(i int, o *simulated.HostOptions) { asUser(i == 2)(i, o) })
	l.loginAs("ops")
	l.mustApply()
	if second := l.mustApply(); second.Changes != 0 {
		t.Errorf("the second apply reports %d changes: %q", second.Changes, l.events.texts(engine.Changed))
	}
}

// leftovers are files on a host that an interrupted run left and nobody needs.
func leftovers(t *testing.T, h *simulated.Host) []string {
	t.Helper()
	return slices.DeleteFunc(files(t, h), func(f string) bool {
		// A directory for uploads with nothing but its lock goes with the next upload.
		return !strings.Contains(f, "/.muster-") && !strings.Contains(f, "muster-upload") || strings.Contains(f, " d") || strings.Contains(f, "/lock ")
	})
}

func (l *lab) mustBeTidy() {
	l.t.Helper()
	for _, h := range l.hosts {
		if left := leftovers(l.t, h); len(left) > 0 {
			l.t.Errorf("%s: left behind: %q", h.Name(), left)
		}
	}
}

func TestConnectionDropsInAnUpload(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.opts.BinaryDir = testenv.Programs(t)
	l.hosts[0].Inject(simulated.Faults{DropUploadAfter: 5 << 20}) // the others may copy from it
	var failure *provision.Failure
	if err := l.mustFail("controller-0: "); !errors.As(err, &failure) || failure.Details() != "" {
		t.Errorf("more is told than that the connection was lost: %v", err)
	}
	if _, err := os.Stat(l.hosts[0].Path("/usr/local/bin/musterd")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("half a program is in place: %v", err)
	}
	l.mustApply()
	l.mustBeTidy()
}

// df promises room and the disk is full all the same.
func TestDiskFillsUp(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.opts.BinaryDir = testenv.Programs(t)
	l.hosts[1].Inject(simulated.Faults{DiskFullAfter: 5 << 20})
	l.mustFail("controller-1: ", "free disk space on controller-1")
	if _, err := os.Stat(l.hosts[1].Path("/usr/local/bin/musterd")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("half a program is in place: %v", err)
	}
	l.hosts[1].Inject(simulated.Faults{})
	l.mustApply()
	l.mustBeTidy()
}

// The host reboots somewhere in an apply, early or late; the next apply
// finishes what is left, with the certificates there are.
func TestHostRebootsMeanwhile(t *testing.T) {
	t.Parallel()
	for _, before := range []string{
		"id ",
		"dd ",
		"mktemp ",
		"mv -fT /usr/local/bin/.muster-new-musterd ",
		"mv -fT /etc/muster/pki/.muster-new-server.key ",
		"systemd-analyze verify ",
		"systemctl enable ",
		"systemctl start ",
	} {
		t.Run(strings.TrimSpace(before), func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 3)
			l.hosts[1].Inject(simulated.Faults{RebootBefore: before})
			l.mustFail("controller-1", "run the same command again when the host is reachable")
			ca, _ := os.ReadFile(filepath.Join(l.cluster.PKI.Dir, "ca.crt"))
			l.mustApply()
			if now, err := os.ReadFile(filepath.Join(l.cluster.PKI.Dir, "ca.crt")); err != nil || ca != nil && string(now) != string(ca) {
				t.Errorf("another CA: %v", err)
			}
			l.mustBeTidy()
			if again := l.mustApply(); again.Changes != 0 {
				t.Errorf("%d changes were left: %q", again.Changes, l.events.texts(engine.Changed))
			}
		})
	}
}

// gate is a Reporter that stops a run where it reports a certain step.
type gate struct {
	*recorder
	step    string
	reached chan struct{}
	open    chan struct{}
}

func (g *gate) Report(e engine.Event) {
	g.recorder.Report(e)
	if e.Step == g.step && e.Kind == engine.Started && e.Host == "controller-0" {
		close(g.reached)
		<-g.open
	}
}

func TestTwoRuns(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	g := &gate{recorder: &recorder{t: t}, step: "programs", reached: make(chan struct{}), open: make(chan struct{})}
	first := l.opts
	first.Reporter = g
	ended := make(chan error, 1)
	go func() {
		_, err := provision.Apply(l.context(), l.cluster, first)
		ended <- err
	}()
	select {
	case <-g.reached:
	case err := <-ended:
		t.Fatalf("the first run ended early: %v", err)
	}
	err := l.mustFail("controller-0", fmt.Sprintf("process %d", os.Getpid()))
	if !errors.Is(err, engine.ErrLocked) {
		t.Errorf("%v is not ErrLocked", err)
	}
	l.sh(0, ": >/run/muster.lock") // as in the last moment of a run
	if err := l.mustFail("controller-0"); !errors.Is(err, engine.ErrLocked) {
		t.Errorf("with an empty lock file: %v is not ErrLocked", err)
	}
	// With a timeout, the second run waits. The first goes on when the second has said so.
	l.opts.LockTimeout = 5 * time.Minute
	l.events.reset()
	opened := make(chan struct{})
	go func() {
		defer close(opened)
		defer close(g.open)
		for !strings.Contains(fmt.Sprint(l.events.texts(engine.Note)), "waiting for the lock") && t.Context().Err() == nil {
			<-time.After(50 * time.Millisecond)
		}
	}()
	second := l.mustApply()
	<-opened
	if err := <-ended; err != nil {
		l.fatal(err)
	}
	if second.Changes != 0 {
		t.Errorf("%d changes were left", second.Changes)
	}
}

// A unit that systemd does not accept is not put in place.
func TestUnitIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.hosts[1].Inject(simulated.Faults{FailCommands: map[string]string{"systemd-analyze": "musterd.service:3: Unknown key"}})
	l.mustFail("controller-1", "musterd.service:3: Unknown key")
	for _, name := range []string{"/etc/systemd/system/musterd.service", "/etc/systemd/system/multi-user.target.wants/musterd.service"} {
		if _, err := os.Lstat(l.hosts[1].Path(name)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is there: %v", name, err)
		}
	}
	l.hosts[1].Inject(simulated.Faults{})
	l.mustApply()
	l.mustBeTidy()
}

// A run that ends when one member was started is finished by the next one.
func TestPartialCluster(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	ctx, cancel := context.WithCancel(l.context())
	defer cancel()
	opts := l.opts
	opts.Reporter = cutAt(t, point{step: "start", count: 1, host: "controller-1"}, cancel)
	if _, err := provision.Apply(ctx, l.cluster, opts); err == nil {
		t.Fatal("the interrupted run succeeded")
	}
	l.mustApply()
}

// console runs a script on a host and demands that it succeeds.
func (l *lab) console(h *simulated.Host, script string) {
	l.t.Helper()
	if out, status := h.Console(l.context(), script); status != 0 {
		l.t.Fatalf("%s: %s: exit status %d: %s", h.Name(), script, status, out)
	}
}

// A member whose data is gone is not founded anew beside the others: not by
// apply, and not by the host when it boots.
func TestLostDataIsNotReplaced(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	h := l.hosts[2]
	l.console(h, "systemctl stop musterd && mv /var/lib/muster /var/lib/away")
	l.mustFail("controller-2", "its data is lost")

	l.awaitRefusal(2, "musterd", unitRefusal, h.Reboot)
	l.mustFail("controller-2", "its data is lost")
	l.console(h, "systemctl stop musterd && rm -rf /var/lib/muster && mv /var/lib/away /var/lib/muster")
	l.mustApply()
}

// mustServe demands that every member is healthy without anything being done.
func (l *lab) mustServe() {
	l.t.Helper()
	s := l.status()
	for deadline := time.Now().Add(10 * time.Second); !s.Healthy && time.Now().Before(deadline); s = l.status() {
		<-time.After(20 * time.Millisecond) // a member may not have heard of a new leader yet
	}
	if !s.Healthy {
		l.t.Errorf("the cluster is not healthy: %+v", s)
	}
}

// A change that makes members fail stops at the first of them, which gets back
// what it had, and the report holds what the member said.
func TestBadFlagIsRolledBack(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	before := l.sh(2, "cat /etc/systemd/system/musterd.service")
	l.load("server:\n  flags: {heartbeat-interval: nonsense}\n")
	err := l.mustFail("was the first member to be changed: it was rolled back and is running")
	var failure *provision.Failure
	if !errors.As(err, &failure) || !strings.Contains(failure.Details(), "heartbeat-interval") || !strings.Contains(failure.Hint(), "runs as before") {
		t.Errorf("the member's own words are missing:\n%v", err)
	}
	l.mustServe()
	l.mustBeTidy()
	if after := l.sh(2, "cat /etc/systemd/system/musterd.service"); after != before {
		t.Errorf("a host that is not the first was changed:\n%s", after)
	}
	l.load("")
	if again := l.mustApply(); again.Changes != 0 {
		t.Errorf("%d changes were left: %q", again.Changes, l.events.texts(engine.Changed))
	}
}

// A program that does not run is tried on one member, which gets its old one
// back.
func TestBadProgramIsRolledBack(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	good := l.opts.BinaryDir
	l.opts.BinaryDir = t.TempDir()
	for _, name := range []string{"musterd", "musterctl"} {
		text, err := os.ReadFile(filepath.Join(good, name))
		if err != nil {
			t.Fatal(err)
		}
		if name == "musterd" { // for this machine, and no use
			clear(text[len(text)/8 : len(text)/2])
		}
		if err := os.WriteFile(filepath.Join(l.opts.BinaryDir, name), text, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	l.mustFail("it was rolled back and is running")
	l.mustServe()
	l.mustBeTidy()
	back := slices.DeleteFunc(l.events.texts(engine.Changed), func(text string) bool { return !strings.Contains(text, "restored the old") })
	if len(back) != 1 || !strings.HasSuffix(back[0], "/usr/local/bin/musterd") {
		t.Errorf("brought back: %q", back)
	}
}

func TestSlowDiskIsWarnedAbout(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.hosts[0].Inject(simulated.Faults{SlowSync: 30 * time.Millisecond})
	l.mustApply()
	warnings := l.events.texts(engine.Warning)
	if len(warnings) != 1 || !strings.HasPrefix(warnings[0], "controller-0: fsync on the disk of /var/lib/muster takes ") {
		t.Errorf("warnings: %q", warnings)
	}
}
