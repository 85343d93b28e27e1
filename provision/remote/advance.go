package remote

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/crypto/ssh"
)

// This file passes what a Dialer with Options.Advance has found on to the next one.

// failureLasts is how long the next Dialer takes a failed login for its own. A host that is down then delays
// a command once, and sshd counts one failure against the workstation.
const failureLasts = 2 * time.Second

// failedLogin is an error, with the title of the server that its text has.
type failedLogin struct {
	title string
	err   error
}

// handOver keeps a Dialer with Options.Advance, with its keys and its bastions, instead of closing it.
func (m *Masters) handOver(d *Dialer) bool {
	now := time.Now()
	m.advanceEnded.Store(&now)
	return m.advanced.CompareAndSwap(nil, d)
}

// resume returns the Dialer that was handed over, with the options that differ within a command; nil for none.
func (m *Masters) resume(opts Options) *Dialer {
	if m == nil {
		return nil
	}
	d := m.advanced.Swap(nil)
	if d != nil {
		d.opts.Advance, d.opts.Sudo, d.opts.Kept, d.opts.CacheDir = opts.Advance, opts.Sudo, opts.Kept, opts.CacheDir
	}
	return d
}

// closeOpened closes the connections that nobody has taken over.
func (m *Masters) closeOpened() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.servers {
		for h := s.nextOpened(); h != nil; h = s.nextOpened() {
			_ = h.close() // nothing was changed through it
		}
	}
}

// leave keeps a connection. Two clusters on one machine leave one each.
func (s *serverLogins) leave(h *Host) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.opened, h) {
		s.opened = append(s.opened, h)
	}
}

func (s *serverLogins) nextOpened() (h *Host) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.opened) > 0 {
		h, s.opened = s.opened[0], s.opened[1:]
	}
	return h
}

// takeOpened returns a connection that was left, with a new name; nil if there is none that works.
func (s *serverLogins) takeOpened(name string, log *slog.Logger) *Host {
	h := s.nextOpened()
	if h == nil {
		return nil
	}
	if h.conns.alive.Err() != nil {
		_ = h.close()
		return nil
	}
	h.name, h.log, h.leaveTo = name, log.With("host", name), nil
	return h
}

// ForgetFailures lets the next Dialer try the servers again that have failed in advance.
func (m *Masters) ForgetFailures() { m.advanceEnded.Store(nil) }

// connectOnce is connect, unless that has just failed in advance.
func (d *Dialer) connectOnce(ctx context.Context, via *ssh.Client, route []hop, check *hostKeyCheck) (*ssh.Client, error) {
	h, logins := route[len(route)-1], d.masters.of(route)
	failed, ended := logins.failed.Load(), d.masters.advanceEnded.Load()
	if !d.opts.Advance && failed != nil && ended != nil && time.Since(*ended) < failureLasts && !h.patience.lasts() {
		var silent *UnreachableError
		switch {
		case failed.title == h.title():
			return nil, failed.err
		case errors.As(failed.err, &silent) && !silent.Refused:
			return nil, h.unreachable(silent.Cause, silent.err)
		}
	}
	client, err := d.connect(ctx, via, h, check)
	logins.failed.Store(nil)
	if d.opts.Advance && err != nil {
		logins.failed.Store(&failedLogin{h.title(), err})
	}
	return client, err
}
