package remote

import (
	"bufio"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/provision/hint"
	"muster/provision/remote/internal/openssh"
)

// ErrNoForwarding is wrapped when neither sshd nor a session can connect to an address.
var ErrNoForwarding = hint.Add(errors.New("sshd does not forward connections, and neither bash nor busybox is installed to do so"),
	"install bash, or set AllowTcpForwarding yes and DisableForwarding no in sshd_config for the user of muster")

// findRelayScript prints the program that can open a TCP connection for a shell script, or an empty
// line. muster's own programs are no choice: commands that only read must not upload them, and
// noexec or fapolicyd may keep them from running.
const findRelayScript = `if bash --norc -c : >/dev/null 2>&1; then
	echo bash
elif busybox nc --help >/dev/null 2>&1; then
	echo busybox
else
	echo
fi
`

// relayScript has the program $1 connect to host $2 and port $3. It prints the line "connected" or
// an error, and copies in both directions until one of them ends. The cat of busybox is avoided: its
// sendfile locks the pipe to sshd while it waits for the socket.
//
//go:embed scripts/relay.sh
var relayScript string

// DialContext connects to an address as seen from the host. Where sshd does not forward the
// connection, a session relays it.
func (h *Host) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return h.dialNamed(ctx, network, address, math.MaxInt64)
}

// DialWithin is DialContext with a time limit for the answer of the address. The time to open a
// session, which may need a login, does not count.
func (h *Host) DialWithin(ctx context.Context, address string, limit time.Duration) (net.Conn, error) {
	return h.dialNamed(ctx, "tcp", address, limit+h.conns.link.trips(tripsOfADial))
}

func (h *Host) dialNamed(ctx context.Context, network, address string, limit time.Duration) (net.Conn, error) {
	conn, err := h.dial(ctx, network, address, limit)
	if err != nil {
		return nil, fmt.Errorf("%s: connect to %s through SSH: %w", h.name, address, h.diagnose(err))
	}
	return conn, nil
}

func (h *Host) dial(ctx context.Context, network, address string, limit time.Duration) (net.Conn, error) {
	if _, relayed := h.relayed.Load(address); !relayed {
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		conn, err := h.client.DialContext(limited, network, address)
		if errors.Is(err, openssh.ErrNotForwarded) && h.relay != "" { // the relay connects, or learns the reason
			return h.dialBySession(ctx, address, limit)
		}
		if !deniedToSSHD(err) {
			return conn, err
		}
		if h.relay == "" {
			return nil, fmt.Errorf("%w (%w)", ErrNoForwarding, err)
		}
		h.relayed.Store(address, true) // sshd logs every refusal
	}
	return h.dialBySession(ctx, address, limit)
}

// deniedToSSHD reports whether a failure may concern only sshd, and says nothing about the address.
// OpenSSH names the cause only if the network has answered. If connect(2) fails at once, as under
// SELinux, it says "open failed".
func deniedToSSHD(err error) bool {
	var failed *ssh.OpenChannelError
	return errors.As(err, &failed) &&
		(failed.Reason == ssh.Prohibited || failed.Message == "open failed" || strings.Contains(failed.Message, "Permission denied"))
}

// CanDial reports whether DialContext has a way to the address. No process needs to listen there.
func (h *Host) CanDial(ctx context.Context, address string) bool {
	if h.relay != "" {
		return true
	}
	conn, err := h.DialWithin(ctx, address, 2*time.Second) // sshd refuses at once
	if err == nil {
		_ = conn.Close()
	}
	return !errors.Is(err, ErrNoForwarding)
}

func (h *Host) dialBySession(ctx context.Context, address string, limit time.Duration) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	connected := make(chan error, 2) // the answer and the end of the limit
	go func() {
		defer far.Close() //nolint:errcheck // a pipe has no errors
		p, err := h.Start(Command{Label: "relay a connection", Script: relayScript, Args: []string{h.relay, host, port}, AsLogin: true})
		if err != nil {
			connected <- err
			return
		}
		defer time.AfterFunc(limit, func() { connected <- context.DeadlineExceeded }).Stop()
		p.relay(far, connected)
	}()
	select {
	case err = <-connected:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		_ = near.Close()
		return nil, err
	}
	return near, nil
}

// relay reports the first line of relayScript, and copies between the script and conn until one of
// them ends.
func (p *Process) relay(conn net.Conn, connected chan<- error) {
	answered := make(chan struct{})
	go func() {
		_, _ = io.Copy(p.Stdin, conn)
		select {
		case <-answered:
		default: // behind a firewall the script would occupy its session for minutes
			_ = p.session.Signal(ssh.SIGTERM)
		}
		_ = p.Close()
	}()
	output := bufio.NewReader(p.Stdout)
	line, err := output.ReadString('\n')
	close(answered)
	if err == nil && line != "connected\n" {
		// Callers get the error that sshd would report.
		err = &ssh.OpenChannelError{Reason: ssh.ConnectionFailed, Message: strings.TrimSpace(line[strings.LastIndex(line, ":")+1:])}
	}
	connected <- err
	if err == nil {
		_, _ = io.Copy(conn, output)
	}
}
