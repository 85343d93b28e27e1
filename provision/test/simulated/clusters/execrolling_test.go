package clusters

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/internal/engine"
)

func (l *lab) execRolling(command string, how provision.RollingOptions) (results []provision.ExecResult, err error) {
	l.events.reset()
	err = provision.ExecRolling(l.context(), l.cluster, l.opts, provision.ExecOptions{Command: []string{command}}, how,
		func(r provision.ExecResult) { results = append(results, r) })
	return results, err
}

// onWrite calls a function for the output of a command, while that runs.
type onWrite func(text string)

func (f onWrite) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

func TestExecRolling(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	all := []string{"controller-0", "controller-1", "controller-2"}
	stops := func(t *testing.T, command string, how provision.RollingOptions, cause string, ran int, remaining ...string) {
		t.Helper()
		results, err := l.execRolling(command, how)
		var stopped *provision.RollingError
		if !errors.As(err, &stopped) || !strings.Contains(err.Error(), cause) || len(results) != ran || !slices.Equal(stopped.Remaining, remaining) {
			t.Fatalf("got %v after %+v, want %q; %+v", err, results, cause, stopped)
		}
	}
	l.row("reboots under load", func(t *testing.T) {
		w := l.startLoad(0, 1, 2)
		var locked error
		how := provision.RollingOptions{Output: func(host string) (io.Writer, io.Writer) {
			// The command waits for this. Its line can arrive in parts, and a second apply would meet the reboot.
			tryApply := sync.OnceFunc(func() {
				_, locked = provision.Apply(l.context(), l.cluster, l.opts)
				_ = os.WriteFile(l.hosts[slices.Index(all, host)].Path("/run/go"), nil, 0o600)
			})
			return onWrite(func(string) { tryApply() }), nil
		}}
		results, err := l.execRolling("echo begun; until [ -e /run/go ]; do sleep 0.1; done; reboot", how)
		if err != nil {
			l.fatal(err)
		}
		w.MustBeIn(l.client(0))
		if len(results) != len(all) || slices.ContainsFunc(results, func(r provision.ExecResult) bool { return !r.Rebooted }) ||
			!errors.Is(locked, engine.ErrLocked) {
			t.Errorf("got %+v, and apply meanwhile: %v", results, locked)
		}
		handovers := slices.DeleteFunc(l.events.texts(engine.Note), func(text string) bool { return !strings.Contains(text, "transferred the leadership") })
		if len(handovers) != 1 || !strings.HasPrefix(handovers[0], results[2].Host) {
			t.Errorf("the last host is %s, and the handovers are %q", results[2].Host, handovers)
		}
	})
	l.row("the command fails", func(t *testing.T) {
		stops(t, "exit 3", provision.RollingOptions{}, "exit status 3", 1, all...)
	})
	l.row("a member would not start again", func(t *testing.T) {
		l.console(l.hosts[1], "systemctl disable musterd")
		defer l.console(l.hosts[1], "systemctl enable musterd")
		stops(t, "reboot", provision.RollingOptions{Hosts: all[1:2]}, "controller-1", 0, all[1])
	})
	l.row("a reboot is scheduled", func(t *testing.T) {
		defer os.RemoveAll(filepath.Dir(l.hosts[0].Path("/run/systemd/shutdown/scheduled")))
		stops(t, "mkdir -p /run/systemd/shutdown; echo USEC=1 >/run/systemd/shutdown/scheduled",
			provision.RollingOptions{Hosts: all[:1], ReturnTimeout: time.Millisecond}, "reboot is scheduled", 1)
		stops(t, "true", provision.RollingOptions{Hosts: all[1:]},
			"controller-0 is not done with an earlier command: a shutdown or reboot is scheduled", 0, all[1:]...)
	})
	l.row("its own reboot cuts the command off", func(t *testing.T) {
		results, err := l.execRolling("true && reboot; sleep 600", provision.RollingOptions{Hosts: all[:1]})
		if err != nil || results[0].ExitStatus == 0 || !strings.Contains(fmt.Sprint(l.events.texts(engine.Note)), "left it no exit status") {
			t.Errorf("got %+v, %v", results, err)
		}
		if left, _ := filepath.Glob(l.hosts[0].Path("/var/tmp") + "/muster.reboot.*"); len(left) > 0 {
			t.Errorf("%q are left", left)
		}
	})
	l.row("the machine crashes during the command", func(t *testing.T) {
		l.console(l.hosts[0], "touch /run/crash")
		how := provision.RollingOptions{Hosts: all[:2], Output: func(string) (io.Writer, io.Writer) {
			return onWrite(func(string) { go l.hosts[0].Reboot() }), nil
		}}
		stops(t, "if [ -e /run/crash ]; then echo begun; sleep 600 && reboot; fi", how, "not known whether the command has succeeded on controller-0:", 2)
	})
	l.row("the last member of a kube-apiserver", func(t *testing.T) {
		change(t, &l.cluster, l.cluster)
		l.load(fmt.Sprintf("kubernetes: {apiservers: [{address: 127.0.0.1, ssh: {port: %d}}]}\n", l.hosts[2].Ports().SSH))
		apiServer{l, 2}.uses(l.cluster.Hosts[0].ClientURL())
		defer l.console(l.hosts[2], "rm -r /proc/7")
		stops(t, "true", provision.RollingOptions{Hosts: all[:1]}, "the kube-apiserver on controller-2 reaches no other member", 0, all[0])
	})
	change(t, &l.opts.ReadyTimeout, 3*time.Second)
	l.row("the member stays down", func(t *testing.T) {
		stops(t, "systemctl stop musterd", provision.RollingOptions{Hosts: all[:1]}, "is inactive", 1)
	})
	l.row("the others have no quorum", func(t *testing.T) {
		stops(t, "reboot", provision.RollingOptions{Hosts: all[1:2]}, "would leave 1 healthy voting members", 0, all[1])
	})
	l.opts.ReadyTimeout = 30 * time.Second
	l.row("the host whose member is down comes first", func(t *testing.T) {
		if results, err := l.execRolling("systemctl start musterd",
			provision.RollingOptions{Hosts: []string{all[1], all[0]}}); err != nil || results[0].Host != all[0] {
			t.Errorf("got %+v, %v", results, err)
		}
	})
}

func TestExecRollingAsksAboutAPause(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	for _, agrees := range []bool{false, true} {
		results, err := l.execRolling("reboot", provision.RollingOptions{ConfirmPause: func(_ string, voters int) (bool,
			error) {
			return agrees && voters == 1, nil
		}})
		if errors.Is(err, provision.ErrDeclined) == agrees || agrees && (err != nil || !results[0].Rebooted) || !agrees && len(results) > 0 {
			t.Errorf("agreed %t: %+v, %v", agrees, results, err)
		}
	}
}
