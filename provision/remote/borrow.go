package remote

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"

	"muster/provision/remote/internal/openssh"
)

// borrow returns the user's OpenSSH ControlMaster for the last hop of route; nil if none is known to lead there.
// A master does not tell its host key, and its ControlPath may be the same for machines behind different bastions.
func (d *Dialer) borrow(ctx context.Context, route []hop, s seen) *openssh.Master {
	h, logins := route[len(route)-1], d.masters.of(route)
	if master, _ := logins.existing(nil); master != nil && master.Borrowed() {
		return master
	}
	master, err := openssh.Borrow(h.controlPath(), d.opts.KeepAlive)
	if err != nil {
		d.opts.Log.Debug("the master of ssh is not usable", "host", h.name, "reason", err)
		return nil
	}
	if h.trust.fingerprint == "" && h.jumps != "" {
		h.trust.fingerprint = s.HostKey
	}
	if h.trust.fingerprint != "" {
		if err := d.proveHostKey(ctx, master, h); err != nil {
			master.Close()
			d.warnOnce(h.title()+": muster does not use your open ssh master "+h.controlPath(), "reason", err)
			return nil
		}
	}
	logins.add(master)
	return master
}

// mayBorrow reports whether borrow is worth a try.
func (d *Dialer) mayBorrow(ctx context.Context, h hop, s seen) bool {
	switch {
	case !exists(h.controlPath()):
		return false
	case h.trust.fingerprint != "":
		return true
	case h.jumps != "": // ssh does not know this bastion, so the master has to show the key that the own client has seen
		return s.HostKey != ""
	}
	// "ssh HOST" would use the master, too.
	check := &hostKeyCheck{hop: h, dial: d}
	return s.HostKeyType != "" || h.trust.policy == acceptAll || len(check.known(ctx, check.name(), "ORDER", nil)) > 0
}

// proveHostKey connects from the machine of a master to its own SSH server, which has to sign with the pinned key.
func (d *Dialer) proveHostKey(ctx context.Context, master *openssh.Master, h hop) error {
	noFurtherLogin := func(context.Context, []*openssh.Master) (*ssh.Client, error) { return nil, errors.ErrUnsupported }
	machine := newHost(h.name, h.host, master.Client(), noFurtherLogin, d.opts.Log)
	machine.conns.scarce.Store(true) // a spare session would count against MaxSessions
	defer machine.Close()            //nolint:errcheck // it closes only its own channels
	address, err := d.serverAddress(ctx, machine)
	if err != nil && !h.bastion {
		return err
	}
	if err != nil { // a bastion may allow no commands
		address = net.JoinHostPort("localhost", strconv.Itoa(h.port))
	}
	h.proxyCommand, h.patience = "", nil
	h.tunnel = func(ctx context.Context) (net.Conn, error) { return machine.DialContext(ctx, "tcp", address) }
	err = d.verifyHostKey(ctx, nil, h)
	if refused := new(HostKeyError); errors.As(err, &refused) && !refused.revoked {
		return fmt.Errorf("it leads to a machine with the host key %s instead of %s", refused.Fingerprint, h.trust.fingerprint)
	}
	return err
}

// serverAddress returns the address at which a machine has accepted the connection. It also finds the relay of the machine.
func (d *Dialer) serverAddress(ctx context.Context, machine *Host) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, d.opts.HandshakeTimeout)
	defer cancel()
	result, err := machine.Run(ctx, Command{Label: "find the SSH server", Script: findRelayScript + `echo "$SSH_CONNECTION"`, AsLogin: true})
	if err != nil {
		return "", err
	}
	relay, connection, _ := strings.Cut(result.Stdout, "\n")
	machine.relay = relay
	ends := strings.Fields(connection) // address and port of the client, then of the server
	if len(ends) != 4 {
		return "", errors.New("the session has no SSH_CONNECTION")
	}
	return net.JoinHostPort(ends[2], ends[3]), nil
}
