package remote

import (
	"errors"
	"net"
	"testing"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"
)

// The channels of a connection fail before Host.Lost is closed.
func TestLossIsKnownFromTheErrorAlone(t *testing.T) {
	h := &Host{conns: &connections{alive: t.Context()}}
	for err, lost := range map[error]bool{
		errors.New("ssh: unexpected packet in response to channel open: <nil>"): true,
		sftp.ErrSSHFxConnectionLost:                         true,
		net.ErrClosed:                                       true,
		sftp.ErrSSHFxPermissionDenied:                       false,
		&ssh.OpenChannelError{Reason: ssh.ConnectionFailed}: false,
	} {
		if got := h.diagnose(err); errors.Is(got, ErrConnectionLost) != lost {
			t.Errorf("%v is reported as: %v", err, got)
		}
	}
}
