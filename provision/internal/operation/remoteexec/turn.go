package remoteexec

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"muster/provision/base/clock"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/kube"
	"muster/provision/remote"
)

const (
	// quietTime is how long a host must stay as it is before the next one is taken.
	quietTime = 3 * time.Second
	// returnPoll is the time between two looks at a host that is away or busy.
	returnPoll = time.Second
)

// turn is the part of Rolling on one machine.
type turn struct {
	*Rolling
	machine *engine.Host
	working kube.Working

	id     string
	before collector.Aftermath
	result Result
	// cutOff reports that the command has no exit status of its own. Only a reboot explains that.
	cutOff bool
	// quietSince is when the machine last had nothing pending.
	quietSince time.Time
}

// take runs the command, and waits until the machine works again.
func (t *turn) take(ctx context.Context) (err error) {
	t.id = rand.Text()
	if t.before, err = collector.MarkCommand(ctx, t.machine.Remote, t.id); err != nil {
		return err
	}
	if t.before.Stopping() {
		return hint.Add(fmt.Errorf("%s is shutting down", t.machine.Name), "wait until it is back")
	}
	command := t.exec.command()
	command.Functions = collector.CommandPrelude(t.id)
	if t.how.Output != nil {
		command.Stdout, command.Stderr = t.how.Output(t.machine.Name)
	}
	t.result = execOn(ctx, t.machine, command)
	defer func() { t.each(t.result) }()
	const bySignal = 128
	status := t.result.ExitStatus
	if t.cutOff = slices.Contains([]int{-1, bySignal + int(syscall.SIGHUP), bySignal + int(syscall.SIGTERM), bySignal + int(syscall.SIGKILL)}, status); !t.cutOff {
		if status != 0 {
			return t.commandFailed()
		}
		t.done()
	}
	err = t.awaitReturn(ctx)
	if t.cutOff && ctx.Err() != nil {
		t.machine.Warn("it is not known whether the command has ended here; if it has, leave this host out of the next run")
	}
	return err
}

// lookAgain waits for a finished machine that has begun to reboot since.
func (t *turn) lookAgain(ctx context.Context) error {
	if !t.lost() && t.idle(ctx) == nil {
		return nil
	}
	return t.awaitReturn(ctx)
}

// done takes the machine from those on which the command has yet to succeed.
func (t *turn) done() {
	t.left = slices.DeleteFunc(t.left, func(h *engine.Host) bool { return h == t.machine })
}

// endedByReboot settles a command without an exit status. If it has reached its own call of a reboot, it has done
// what comes before that. Otherwise a script may have rebooted at its end, or the machine may have crashed midway.
func (t *turn) endedByReboot(asked bool) {
	t.cutOff, t.result.Error, t.result.Hint = false, "", ""
	t.done()
	if asked {
		t.machine.Note("the command has run up to its reboot, which left it no exit status")
		return
	}
	t.result.Error = "a reboot has cut the command off, and it is not known how far it got"
	t.machine.Warn(t.result.Error)
	t.unknown = append(t.unknown, t.machine.Name)
}

func (t *turn) commandFailed() error {
	err := fmt.Errorf("%s: the command failed with exit status %d", t.machine.Name, t.result.ExitStatus)
	if t.result.ExitStatus < 0 {
		err = fmt.Errorf("%s: it is not known how the command ended: %s", t.machine.Name, t.result.Error)
	}
	return engine.Local(hint.Add(err, "correct the cause on that host, and check muster status"))
}

// waiting is the error of a machine that may yet become ready by itself.
type waiting struct {
	what  string
	cause error
}

func (w waiting) Error() string {
	if w.cause == nil {
		return w.what
	}
	return w.what + ": " + w.cause.Error()
}

func (t *turn) awaitReturn(ctx context.Context) error {
	told := ""
	for begun := time.Now(); ; {
		err := t.look(ctx)
		var w waiting
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == nil:
			return nil
		case errors.As(err, &w):
		case errors.Is(err, remote.ErrConnectionLost) || t.lost():
			w = waiting{what: "the connection is lost"}
		default:
			return err
		}
		if time.Since(begun) > t.how.ReturnTimeout {
			return engine.Local(hint.Add(fmt.Errorf("%s is not done after %v (--timeout): %w", t.machine.Name, t.how.ReturnTimeout, w), "look at that host, and check muster status"))
		}
		if w.what != told {
			told = w.what
			t.machine.Note("waiting: " + told)
		}
		if err := clock.Pause(ctx, returnPoll); err != nil {
			return err
		}
	}
}

// connections returns the machine as each cluster knows it.
func (t *turn) connections() []*engine.Host {
	hosts := []*engine.Host{t.machine}
	for _, one := range t.membersOn(t.machine) {
		if one.host != t.machine {
			hosts = append(hosts, one.host)
		}
	}
	return hosts
}

func isLost(h *engine.Host) bool {
	if h.Remote == nil {
		return true
	}
	select {
	case <-h.Remote.Lost():
		return true
	default:
		return false
	}
}

func (t *turn) lost() bool { return slices.ContainsFunc(t.connections(), isLost) }

// look returns nil if the machine works, and has done so for quietTime.
func (t *turn) look(ctx context.Context) error {
	for _, step := range []func(context.Context) error{t.reconnect, t.idle, t.serves} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if err := clock.Pause(ctx, quietTime); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{t.idle, t.serves} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if err := collector.UnmarkCommand(ctx, t.machine.Remote, t.id); err != nil {
		return err
	}
	if t.result.Rebooted {
		t.machine.Note("has rebooted, and works again")
	} else {
		t.machine.Note("works")
	}
	return nil
}

func (t *turn) reconnect(ctx context.Context) error {
	for _, h := range t.connections() {
		if !isLost(h) {
			continue
		}
		t.quietSince = time.Time{}
		_ = h.Disconnect() // the connection has ended already
		if err := engine.Connect(ctx, h); err != nil {
			return waiting{"the host does not answer", err}
		}
	}
	return nil
}

// idle returns nil if the machine has nothing more to do because of the command.
func (t *turn) idle(ctx context.Context) error {
	now, err := collector.ReadAftermath(ctx, t.machine.Remote, t.id)
	if err != nil {
		return waiting{"the host does not answer", err}
	}
	if t.result.Rebooted = now.Rebooted; t.cutOff && now.Rebooted {
		t.endedByReboot(now.AskedForReboot)
	}
	if pending := now.Pending(t.before); pending != "" {
		t.quietSince = time.Time{}
		return waiting{what: pending}
	}
	if t.quietSince.IsZero() {
		t.quietSince = time.Now()
	}
	switch {
	case !t.cutOff:
		return nil
	case time.Since(t.quietSince) < quietTime:
		return waiting{what: "the command was cut off, and the host has not rebooted"}
	}
	return t.commandFailed()
}

// serves returns nil when the members of the machine have caught up, and the kube-apiservers are ready.
func (t *turn) serves(ctx context.Context) error {
	for _, one := range t.membersOn(t.machine) {
		if err := one.Lock(ctx); errors.Is(err, engine.ErrLocked) { // the host may not have noticed the end of the lost connection
			return waiting{"the host is locked", err}
		} else if err != nil {
			return err
		}
		err := converge.ReadFactsWithoutBinaries(ctx, one.host)
		if err == nil {
			err = one.Members.Ready.Await(ctx, one.host)
		}
		if err != nil && time.Since(t.quietSince) < one.Members.Ready.Timeout { // after a reboot, its unit may not have begun to start
			return waiting{"the member is not ready", err}
		} else if err != nil {
			return err
		}
	}
	return t.working.Await(ctx)
}
