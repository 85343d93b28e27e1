package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"syscall"
	"time"
)

const (
	// bootPause is the time between attempts that have not reached an SSH server. It is that of ConnectionAttempts.
	bootPause = time.Second
	// penaltyPause outlasts the five seconds for which sshd 9.8 counts a failed login against its source.
	penaltyPause = 6 * time.Second
	// longestKeyPause limits the growing pause between logins with a key that the host does not know yet.
	longestKeyPause = 30 * time.Second
	// nologinStatus ends a session of an sshd without PAM while /etc/nologin exists.
	nologinStatus = 254
)

// patience is the wait for a machine that may still be starting. A command waits once for each machine.
type patience struct {
	until time.Time
	tell  func(text string)
	told  sync.Once
}

// patienceFor is bootTime, but nil if the server has been reached.
func (d *Dialer) patienceFor(route []hop, tell func(string)) *patience {
	p, logins := d.bootTime(route, tell), d.masters.of(route)
	// The time of a Dialer with Advance counts, but the next one waits.
	if d.opts.Advance || logins.ownWorked.Load() || logins.hadMaster() {
		return nil
	}
	return p
}

// bootTime returns nil unless the user has allowed more time than each login gets.
func (d *Dialer) bootTime(route []hop, tell func(string)) *patience {
	attempts, _ := strconv.Atoi(route[len(route)-1].settings.get("connectionattempts")) // ssh has checked it
	allowed := max(d.opts.ConnectTimeout, time.Duration(attempts)*bootPause)
	if !d.opts.AwaitBoot || allowed <= d.opts.RetryFor {
		return nil
	}
	return &patience{until: d.masters.of(route).firstAttempt().Add(allowed), tell: tell}
}

// AwaitBoot pauses for a host that lets the user in, but has not finished its start. It returns false at once if
// Options.AwaitBoot allows no more time. The cause is for the user.
func (h *Host) AwaitBoot(ctx context.Context, cause string) bool {
	return h.boot.wait(ctx, h.address, 2*bootPause, cause)
}

// lasts reports whether there is time left.
func (p *patience) lasts() bool { return p != nil && time.Now().Before(p.until) }

// wait pauses before another attempt. It returns false if there is to be none.
func (p *patience) wait(ctx context.Context, address string, pause time.Duration, cause string) bool {
	if !p.lasts() || pause == 0 || ctx.Err() != nil {
		return false
	}
	left := time.Until(p.until)
	p.told.Do(func() {
		p.tell(fmt.Sprintf("waiting up to %v for %s: %s", left.Round(time.Second), address, cause))
	})
	select {
	case <-ctx.Done():
		return false
	case <-time.After(min(pause, left)):
		return true
	}
}

// whileStarting returns the pause after a failure that a starting machine causes, and the cause for a person. It is 0 for other failures.
func (l *login) whileStarting(err error) (pause time.Duration, cause string) {
	var slow net.Error
	var name *net.DNSError
	dropped := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	switch {
	case worthRetry(err):
		return bootPause, "no SSH server listens yet"
	case errors.As(err, &name):
		return bootPause, "the name is not known yet"
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH), errors.As(err, &slow) && slow.Timeout():
		return bootPause, "it does not answer yet"
	case l.endedAfterKey(err):
		return penaltyPause, "it allows no login yet" + l.lastWords()
	case dropped && !exists(l.hop.controlPath()): // with a master there is no need to wait
		return penaltyPause, "it closes the connection"
	}
	return 0, ""
}

// lacksKey reports whether the host has refused the keys, and nothing else could get in. A cloud's agent writes the
// user's key after sshd has started.
func (d *Dialer) lacksKey(ctx context.Context, l *login, err error) bool {
	var o *obstacle
	if !l.isRefusal(err) || !errors.As(d.asObstacle(l, err, err), &o) {
		return false
	}
	canType := o.asks && d.prompter(ctx, l.hop) != nil
	return o.seen.keysRefused && !o.forSSH && !canType && !exists(l.hop.controlPath())
}

// keyPause outlasts the penalty for each connection of a login. It grows, because fail2ban counts the attempts.
func keyPause(waits, connections int) time.Duration {
	return max(time.Duration(connections)*penaltyPause, min(time.Duration(waits+1)*penaltyPause, longestKeyPause))
}

// examineWhenOpen is examine for a host that may let the user in, but run no command yet.
func examineWhenOpen(ctx context.Context, h *Host, last hop) error {
	for {
		err := h.examine(ctx)
		var failed *CommandError
		closed := errors.As(err, &failed) && failed.ExitStatus == nologinStatus
		if !closed || !last.patience.wait(ctx, last.address(), bootPause, "it allows no login yet: "+lastLines(failed.Output(), 1)) {
			return err
		}
	}
}

// patientRoute is route with the patience for each server.
func (d *Dialer) patientRoute(ctx context.Context, t Target, tell func(string)) ([]hop, error) {
	route, err := d.route(ctx, t)
	for i := range route {
		route[i].patience = d.patienceFor(route[:i+1], tell)
	}
	return route, err
}
