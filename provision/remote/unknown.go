package remote

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"

	"golang.org/x/crypto/ssh"
)

// errTrusted ends a connection after the host key was verified.
var errTrusted = errors.New("the host key is trusted")

// UnknownHostKeys connects to all targets, without logging in to them, and returns an
// entry for each host or bastion without a known key, in the order of the targets. Its
// Fingerprint can be the HostKey of a Target. Hosts behind a bastion without a known
// key are missing: call this again when that key is known. The error has the problems
// of all other hosts, such as a key that has changed.
func (d *Dialer) UnknownHostKeys(ctx context.Context, targets []Target) ([]*HostKeyError, error) {
	errs := make([]error, len(targets))
	var all sync.WaitGroup
	for i, t := range targets {
		all.Go(func() { errs[i] = d.checkHostKey(ctx, t) })
	}
	all.Wait()
	var unknown []*HostKeyError
	for i, err := range errs {
		var refused *HostKeyError
		if !errors.As(err, &refused) || !refused.Unknown {
			continue
		}
		errs[i] = nil
		if !slices.ContainsFunc(unknown, func(e *HostKeyError) bool { return e.Host == refused.Host }) {
			unknown = append(unknown, refused)
		}
	}
	return unknown, errors.Join(errs...)
}

func (d *Dialer) checkHostKey(ctx context.Context, t Target) error {
	route, err := d.patientRoute(ctx, t, d.logWait)
	if err != nil {
		return err
	}
	via, _, err := d.approach(ctx, t, route)
	if err != nil {
		return err
	}
	return d.verifyHostKey(ctx, via, route[len(route)-1])
}

// verifyHostKey ends the connection before the login.
func (d *Dialer) verifyHostKey(ctx context.Context, via *ssh.Client, last hop) error {
	check := d.newHostKeyCheck(ctx, last)
	verify := check.verify
	check.verify = func(addr net.Addr, key ssh.PublicKey) error {
		if err := verify(addr, key); err != nil {
			return err
		}
		return errTrusted
	}
	_, err := d.connect(ctx, via, last, check)
	if errors.Is(err, errTrusted) {
		return nil
	}
	var failed *obstacle
	if !errors.As(err, &failed) || !failed.forSSH || d.config.program == "" {
		return err
	}
	master, err := d.startMaster(ctx, via, last, failed, "-oPreferredAuthentications=none")
	if err == nil {
		master.Close()
	} else if !errors.As(err, new(*deniedError)) {
		return err
	}
	return nil
}
