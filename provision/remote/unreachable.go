package remote

import (
	"errors"
	"net"
	"strings"
	"syscall"

	"golang.org/x/crypto/ssh"

	"muster/provision/remote/internal/openssh"
)

// UnreachableError is an SSH server that has not answered, directly or through a bastion, or has refused the login.
type UnreachableError struct {
	// Address is HOST:PORT of that server. It is a bastion of the target if Bastion is set.
	Address string
	Bastion bool
	// Refused is set if the server has answered.
	Refused bool
	// Cause has neither a name nor an address, so it is the same for all hosts that fail in the same way.
	Cause string

	title string
	err   error // with the hint
}

// Error leaves out the text of the dialer, which repeats the address and the word "connect".
func (e *UnreachableError) Error() string { return e.title + ": " + e.Cause }

func (e *UnreachableError) Unwrap() error { return e.err }

func (h hop) unreachable(cause string, err error) *UnreachableError {
	return &UnreachableError{Address: h.address(), Bastion: h.bastion, Cause: cause, title: h.title(), err: err}
}

// whyNotReached returns the Cause of an UnreachableError; empty if the error is of another kind.
func whyNotReached(err error) string {
	var channel *ssh.OpenChannelError
	var name *net.DNSError
	var dial *net.OpError
	var errno syscall.Errno
	switch {
	case errors.As(err, &channel) && channel.Reason == ssh.ConnectionFailed:
		// OpenSSH sends the text of errno. Other bastions put the address before it.
		return strings.ToLower(strings.TrimSpace(channel.Message[strings.LastIndex(channel.Message, ":")+1:]))
	case errors.Is(err, openssh.ErrNotForwarded):
		return openssh.ErrNotForwarded.Error()
	case errors.As(err, &name):
		return name.Err
	case errors.As(err, &dial) && dial.Op == "dial" && errors.As(err, &errno):
		return errno.Error()
	}
	return ""
}
