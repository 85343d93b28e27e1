package remote

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/provision/remote/internal/openssh"
)

// This file chooses the way of a login: the own client, the user's master, or a new master.

// Way names the client that has logged in to the host and to its bastions, for a person.
func (h *Host) Way() string { return h.way }

func wayOf(client *ssh.Client) string {
	switch master := openssh.MasterOf(client); {
	case master == nil:
		return "built-in client"
	case master.Borrowed():
		return "your open OpenSSH master"
	}
	return "OpenSSH"
}

// obstacle is the failure of the own client at a server that has answered, and whose host key is not refused.
type obstacle struct {
	error
	// forSSH is set if ssh has a method, a key or an algorithm that the own client lacks.
	forSSH bool
	// asks is set if the server takes a password or a code.
	asks bool
	seen seen
}

func (o *obstacle) Unwrap() error { return o.error }

// seen is what the own client has found out about a server.
type seen struct {
	// HostKeyType and the fingerprint HostKey are empty unless the host key was verified.
	HostKeyType, HostKey string
	// FileAccepted is set if the identity file of the inventory is the first of several factors.
	FileAccepted bool
	// keysRefused is set if ssh would only offer the refused keys again.
	keysRefused bool
}

// reach logs in to the last of route, with another master than those that are used.
func (d *Dialer) reach(ctx context.Context, t Target, route []hop, used []*openssh.Master) (client *ssh.Client, way string, err error) {
	last := route[len(route)-1]
	if len(route) > 1 && len(used) == 0 && d.mayBorrow(ctx, last, seen{}) {
		// ssh would not go to the bastion at all, so that must not ask.
		silent := slices.Clone(route)
		for i := range silent {
			silent[i].startsNoMaster = true
		}
		if _, _, err := d.approach(ctx, t, silent); errors.As(err, new(*obstacle)) {
			if master := d.borrow(ctx, route, seen{}); master != nil {
				client = master.Client()
				return client, wayOf(client), nil
			}
		} else if err != nil {
			return nil, "", err
		}
	}
	via, ways, err := d.approach(ctx, t, route)
	if err != nil {
		return nil, "", err
	}
	if client, err = d.logIn(ctx, via, route, used); err != nil {
		return nil, "", err
	}
	return client, wayOf(client) + ways, nil
}

// logIn is reach from the last bastion on.
func (d *Dialer) logIn(ctx context.Context, via *ssh.Client, route []hop, used []*openssh.Master) (*ssh.Client, error) {
	h, logins := route[len(route)-1], d.masters.of(route)
	if master, err := logins.existing(used); err != nil {
		return nil, err
	} else if master != nil {
		return master.Client(), nil
	}
	check := d.newHostKeyCheck(ctx, h)
	if earlier := check.recentObstacle(route); earlier != nil && !logins.ownWorked.Load() {
		client, err := d.throughOpenSSH(ctx, via, route, used, earlier)
		if err == nil {
			return client, nil
		}
		_ = os.Remove(check.obstacleFile(route))
		if errors.As(err, new(*deniedError)) || errors.Is(err, ErrHostKey) {
			return nil, err
		}
	}
	client, err := d.connectOnce(ctx, via, route, check)
	if err == nil {
		logins.ownWorked.Store(true)
	}
	// A host that boots refuses the key for a moment (pam_nologin). That is no reason to ask for a password.
	var failed *obstacle
	if logins.ownWorked.Load() || !errors.As(err, &failed) {
		return client, err
	}
	if client, err = d.throughOpenSSH(ctx, via, route, used, failed); err == nil && !check.passedChanged { // the next command has to warn, too
		check.rememberObstacle(route, failed)
	}
	return client, err
}

// throughOpenSSH returns the obstacle as its error if ssh cannot get past it either.
func (d *Dialer) throughOpenSSH(ctx context.Context, via *ssh.Client, route []hop, used []*openssh.Master, o *obstacle) (*ssh.Client, error) {
	h, logins := route[len(route)-1], d.masters.of(route)
	end, err := logins.starting.take(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: connect: %w", h.title(), err)
	}
	defer end()
	master, err := logins.existing(used)
	if err != nil {
		return nil, err
	}
	if master == nil && !slices.ContainsFunc(used, (*openssh.Master).Borrowed) && d.mayBorrow(ctx, h, o.seen) {
		master = d.borrow(ctx, route, o.seen)
	}
	if master != nil {
		return master.Client(), nil
	}
	promising := o.forSSH || o.asks && d.prompter(ctx, h) != nil
	if !promising || h.startsNoMaster || d.config.program == "" {
		if logins.hadMaster() && !promising && o.seen.HostKeyType != "" && !errors.Is(o, errRecent) {
			logins.refuse(o)
		}
		return nil, o
	}
	d.opts.Log.Debug("logging in through OpenSSH", "host", h.name, "reason", o)
	master, err = d.startMaster(ctx, via, h, o)
	if errors.As(err, new(*deniedError)) {
		logins.refuse(err)
	}
	if err != nil {
		return nil, err
	}
	logins.add(master)
	if via != nil {
		d.masters.addCarrier(d)
	}
	return master.Client(), nil
}

// obstacleTime is how long the own client is not tried again where ssh has got in. sshd 9.8 adds five seconds of penalty
// for each failed login, and would lock out a script after four commands.
const obstacleTime = time.Minute

var errRecent = errors.New("the built-in client could not log in")

// savedObstacle is the content of the obstacleFile.
type savedObstacle struct {
	ForSSH, Asks bool
	Seen         seen
}

// obstacleFile is another one for other keys, and empty without a cache.
func (c *hostKeyCheck) obstacleFile(route []hop) string {
	if c.dial.opts.CacheDir == "" {
		return ""
	}
	sum := sha256.New()
	fmt.Fprintln(sum, routeKey(route), c.hop.settings, c.hop.identityFiles)
	for _, k := range readKnownKeys(slices.Concat(c.hop.trust.userFiles, c.hop.trust.globalFiles), c.name()) {
		fmt.Fprintln(sum, k.marker, k.key.Marshal())
	}
	return filepath.Join(c.dial.opts.CacheDir, fmt.Sprintf("openssh-%.16x", sum.Sum(nil)))
}

func (c *hostKeyCheck) rememberObstacle(route []hop, o *obstacle) {
	text, _ := json.Marshal(savedObstacle{o.forSSH, o.asks, o.seen}) // plain values
	c.save(c.obstacleFile(route), text)
}

func (c *hostKeyCheck) recentObstacle(route []hop) *obstacle {
	file := c.obstacleFile(route)
	if info, err := os.Stat(file); err != nil || time.Since(info.ModTime()) > obstacleTime {
		return nil //nolint:nilerr // the own client is tried then
	}
	var saved savedObstacle
	if text, _ := os.ReadFile(file); json.Unmarshal(text, &saved) != nil {
		return nil //nolint:nilerr // as above
	}
	return &obstacle{fmt.Errorf("%s: %w", c.hop.title(), errRecent), saved.ForSSH, saved.Asks, saved.Seen}
}
