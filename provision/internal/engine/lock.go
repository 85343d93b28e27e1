package engine

import (
	"bufio"
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/user"
	"strings"
	"time"

	"muster/provision/hint"
	"muster/provision/remote"
)

// ErrLocked is wrapped when another run holds the lock of a host.
var ErrLocked = errors.New("another muster command is running on this host")

// lockScript holds the lock for as long as its standard input is open: the lock ends
// with the SSH session. The client writes a line every lockBeat. After two minutes
// without a line, the client's machine is gone and TCP has not noticed it; a running
// client would have closed the connection by then. The wait of three seconds lets the
// host notice that a killed run has ended; flock of busybox cannot wait for a limited time.
//
// The first line of the file describes the run, the second has its ID and its name for the host. The file
// is emptied at the end: timeout of busybox leaves a process that holds the lock for another second.
//
//go:embed scripts/lock.sh
var lockScript string

const lockBeat = 10 * time.Second

// Lock takes the lock of every host, so that two runs never change the same host. The
// first host is locked before the others: it decides which of two runs that start
// together continues. Hosts without root access are left to the checks that follow.
func (r *Run) Lock(ctx context.Context) error {
	who, id := holder(r.Operation), rand.Text()
	deadline := time.Now().Add(r.LockTimeout)
	if err := r.Hosts[0].awaitLock(ctx, who, id, deadline); err != nil {
		return OnHost(r.Hosts[0].Name, err)
	}
	return r.On(r.Hosts, func(h *Host) error { return h.awaitLock(ctx, who, id, deadline) })
}

// awaitLock needs no pause between its attempts, because each waits three seconds on the host.
func (h *Host) awaitLock(ctx context.Context, who, id string, deadline time.Time) error {
	for isFirst := true; ; isFirst = false {
		err := h.takeLock(ctx, who, id)
		locked, isLocked := errors.AsType[*lockedError](err)
		if !isLocked || time.Now().After(deadline) {
			return err
		}
		if isFirst {
			h.run.Report(Note, "lock", h.Name, "waiting for the lock of "+locked.by)
		}
	}
}

// holder describes this run to a second one.
func holder(operation string) string {
	name, machine := operator()
	return fmt.Sprintf("%s@%s, muster %s, process %d, since %s", name, machine, operation, os.Getpid(), time.Now().Format(time.RFC3339))
}

func operator() (name, machine string) {
	name = "somebody"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	machine, err := os.Hostname()
	if err != nil {
		machine = "an unnamed machine"
	}
	return name, machine
}

func (h *Host) takeLock(ctx context.Context, who, id string) error {
	if h.lock != nil || h.Remote.Privilege().Problem != "" {
		return nil
	}
	p, err := h.Remote.Start(remote.Command{Label: "lock " + h.Want.Paths.Lock, Script: lockScript, Args: []string{h.Want.Paths.Lock, who, id + " " + h.Name}})
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = p.Close() })
	output := bufio.NewReader(p.Stdout)
	line, err := output.ReadString('\n')
	var owner string
	if strings.HasPrefix(line, "held by ") {
		owner, _ = output.ReadString('\n')
	}
	if !stop() {
		return fmt.Errorf("%s: lock %s: %w", h.Name, h.Want.Paths.Lock, context.Cause(ctx))
	}
	line = strings.TrimSpace(line)
	if line == "locked" {
		h.lock = holdLock(p)
		return nil
	}
	_ = p.Close()
	if other, ours := strings.CutPrefix(strings.TrimSpace(owner), id+" "); ours {
		return SameMachine(h.Name, other)
	}
	if by, ok := strings.CutPrefix(line, "held by "); ok {
		return &lockedError{host: h.Name, by: by}
	}
	if err == nil {
		err = fmt.Errorf("unexpected answer %q", line)
	}
	return hint.Add(fmt.Errorf("%s: lock %s: %w", h.Name, h.Want.Paths.Lock, err), "check that flock (package util-linux) is installed on the host")
}

// SameMachine returns the error for two controllers of the inventory that are one machine.
func SameMachine(name, other string) error {
	return hint.Add(fmt.Errorf("%s is the same machine as %s", name, other), "remove one of them from the inventory, or correct its address")
}

// heldLock is the process on a host that holds its lock, and the goroutine
// that keeps it alive.
type heldLock struct {
	process *remote.Process
	stop    chan struct{}
	stopped chan struct{}
}

func holdLock(p *remote.Process) *heldLock {
	l := &heldLock{process: p, stop: make(chan struct{}), stopped: make(chan struct{})}
	go l.beat()
	return l
}

// beat tells the host that this run is alive.
func (l *heldLock) beat() {
	defer close(l.stopped)
	ticker := time.NewTicker(lockBeat)
	defer ticker.Stop()
	for {
		if _, err := l.process.Stdin.Write([]byte("alive\n")); err != nil {
			return
		}
		select {
		case <-l.stop:
			return
		case <-ticker.C:
		}
	}
}

// release ends the process. Without it the lock ends with the connection.
func (l *heldLock) release() {
	close(l.stop)
	select {
	case <-l.stopped:
	case <-time.After(time.Second): // a write hangs: the connection is dead
	}
	_ = l.process.Close()
}

type lockedError struct{ host, by string }

func (e *lockedError) Error() string { return fmt.Sprintf("%s: %v: %s", e.host, ErrLocked, e.by) }
func (e *lockedError) Unwrap() error { return ErrLocked }
func (e *lockedError) Hint() string {
	return "wait until that command ends, as --lock-timeout 10m does, or stop it; the lock is released when its SSH connection closes"
}

// Holder returns who holds the lock of a host; empty for nobody.
func (h *Host) Holder(ctx context.Context) (string, error) {
	result, err := h.Remote.Run(ctx, remote.Command{
		Label:  "read the lock",
		Script: `[ -e "$1" ] || exit 0; flock -n "$1" true || head -n 1 "$1"`, Args: []string{h.Want.Paths.Lock},
		AsLogin: h.Remote.Privilege().Problem != "",
	})
	return strings.TrimSpace(result.Stdout), err
}
