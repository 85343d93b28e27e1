package openssh

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"
)

// The user's master gets the requests that "ssh HOST COMMAND" and "ssh -W" send (PROTOCOL.mux of OpenSSH). The proxy
// mode would end it: a master dies when a proxy client leaves for which the server has refused a channel.
const (
	muxVersion       = 4
	muxHello         = 0x00000001
	muxNewSession    = 0x10000002
	muxNewForward    = 0x10000008
	muxExitMessage   = 0x80000004
	muxSessionOpened = 0x80000006
	muxLongest       = 256 << 10

	helloTime = 5 * time.Second
)

// readCommand takes the command line from its input, because a master opens a session and starts it in one request.
// The empty line shows that the server has started it. The subshell turns a signal into an exit status, which is all that a master reports.
const readCommand = `exec sh -c 'echo; IFS= read -r line || exit; (eval "$line"); exit $?'`

// ErrNotForwarded is returned by a borrowed master, which does not say whether sshd or the address has refused.
var ErrNotForwarded = errors.New("the open ssh master could not forward the connection")

// borrowed is the user's master.
type borrowed struct {
	socket string
	file   os.FileInfo // of the socket
	alive  context.Context
	end    context.CancelFunc
	// silent counts the intervals without an answer or data from the server.
	silent      atomic.Int32
	hasSessions atomic.Bool
}

// Borrow uses the master at a ControlPath. It is given up when its server is silent for three intervals.
func Borrow(socket string, interval time.Duration) (*Master, error) {
	info, err := os.Stat(socket)
	if err != nil {
		return nil, err
	}
	if int(info.Sys().(*syscall.Stat_t).Uid) != os.Getuid() {
		return nil, fmt.Errorf("%s belongs to another user", socket)
	}
	b := &borrowed{socket: socket, file: info}
	held, err := b.greet() // it shows the end of the master, and keeps ControlPersist from expiring
	if err != nil {
		return nil, err
	}
	b.alive, b.end = context.WithCancel(context.Background())
	context.AfterFunc(b.alive, func() { _ = held.Close() })
	go func() {
		_, _ = io.Copy(io.Discard, held)
		b.end()
	}()
	go b.keepAlive(interval)
	return &Master{open: b.open, alive: b.alive, stop: b.end, borrowed: true}, nil
}

// keepAlive opens no session on a bastion: the connections through it watch themselves.
func (b *borrowed) keepAlive(interval time.Duration) {
	for {
		select {
		case <-b.alive.Done():
			return
		case <-time.After(interval):
		}
		if !b.hasSessions.Load() {
			continue
		}
		switch b.silent.Add(1) {
		case 2:
			go func() {
				if session, _, err := b.open("session", nil); err == nil {
					_ = session.Close()
				}
			}()
		case 4:
			b.end()
		}
	}
}

func (b *borrowed) greet() (*net.UnixConn, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: b.socket})
	if err != nil {
		return nil, err
	}
	// After "ssh -O stop" another master can take the path, and it may lead to another machine.
	if now, err := os.Stat(b.socket); err != nil || !os.SameFile(now, b.file) {
		_ = conn.Close()
		return nil, errors.New("the ssh master was replaced")
	}
	_ = conn.SetDeadline(time.Now().Add(helloTime))
	if err = send(conn, struct{ Kind, Version uint32 }{muxHello, muxVersion}); err == nil {
		_, _, err = receive(conn)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, conn.SetDeadline(time.Time{})
}

func send(w io.Writer, message any) error {
	_, err := w.Write(ssh.Marshal(struct{ Body []byte }{ssh.Marshal(message)}))
	return err
}

// receive leaves out the number that follows the kind: a version, or the ID of the one request or session.
func receive(r io.Reader) (kind uint32, rest []byte, err error) {
	var head struct{ Length, Kind, ID uint32 }
	if err := binary.Read(r, binary.BigEndian, &head); err != nil {
		return 0, nil, err
	}
	if head.Length < 8 || head.Length > muxLongest {
		return 0, nil, errors.New("the socket does not belong to an ssh master")
	}
	rest = make([]byte, head.Length-8)
	_, err = io.ReadFull(r, rest)
	return head.Kind, rest, err
}

func (b *borrowed) open(kind string, data []byte) (ssh.Channel, <-chan *ssh.Request, error) {
	if kind == "session" {
		b.hasSessions.Store(true)
		return b.request(struct {
			Kind, ID                                    uint32
			Reserved                                    string
			Terminal, X11, Agent, Subsystem, EscapeChar uint32
			TerminalType, Command                       string
		}{Kind: muxNewSession, EscapeChar: math.MaxUint32, Command: readCommand},
			3, &ssh.OpenChannelError{Reason: ssh.ConnectionFailed, Message: "open failed"})
	}
	var to struct {
		Host   string
		Port   uint32
		Origin []byte `ssh:"rest"`
	}
	if kind != "direct-tcpip" || ssh.Unmarshal(data, &to) != nil {
		return nil, nil, errors.ErrUnsupported
	}
	return b.request(struct {
		Kind, ID       uint32
		Reserved, Host string
		Port           uint32
	}{Kind: muxNewForward, Host: to.Host, Port: to.Port}, 2, ErrNotForwarded)
}

// request opens a channel with a number of streams.
func (b *borrowed) request(message any, streams int, refusal error) (_ ssh.Channel, _ <-chan *ssh.Request, err error) {
	control, err := b.greet()
	if err != nil {
		b.end()
		return nil, nil, fmt.Errorf("%w: %w", net.ErrClosed, err)
	}
	c := &channel{control: control, silent: &b.silent, ended: make(chan struct{})}
	defer func() {
		if err != nil {
			_ = c.Close()
		}
	}()
	defer context.AfterFunc(b.alive, func() { _ = control.Close() })()
	if err := send(control, message); err != nil {
		return nil, nil, err
	}
	for range streams {
		near, far, err := socketPair()
		if err != nil {
			return nil, nil, err
		}
		defer far.Close()
		c.streams = append(c.streams, near)
		if _, _, err := control.WriteMsgUnix([]byte{0}, syscall.UnixRights(int(far.Fd())), nil); err != nil {
			return nil, nil, err
		}
	}
	c.output = bufio.NewReader(c.streams[1])
	answer, _, err := receive(control)
	if err != nil {
		return nil, nil, err
	}
	b.silent.Store(0)
	if answer != muxSessionOpened {
		return nil, nil, refusal
	}
	return c, c.exitStatus(), nil
}

// channel is a session or a forward of a borrowed master.
type channel struct {
	control *net.UnixConn
	streams []*net.UnixConn // input, output, and the errors of a session
	silent  *atomic.Int32
	once    sync.Once
	output  *bufio.Reader
	// exited is set before ended is closed, if the master has reported an exit status.
	exited bool
	ended  chan struct{}
}

func (c *channel) exitStatus() <-chan *ssh.Request {
	requests := make(chan *ssh.Request, 1)
	go func() {
		defer close(requests)
		defer close(c.ended)
		for {
			kind, status, err := receive(c.control)
			if err != nil {
				return
			}
			if kind == muxExitMessage {
				c.exited = true
				requests <- &ssh.Request{Type: "exit-status", Payload: status}
			}
		}
	}()
	return requests
}

func (c *channel) Read(p []byte) (int, error) {
	n, err := c.output.Read(p)
	if n > 0 {
		c.silent.Store(0)
	}
	return n, err
}

// Write reports the end of the command as x/crypto's channels do.
func (c *channel) Write(p []byte) (int, error) {
	n, err := c.streams[0].Write(p)
	if err != nil {
		return n, io.EOF
	}
	if n >= bulk {
		c.silent.Store(0)
	}
	return n, nil
}

// bulk is the size of the writes of a transfer. They soon fill all buffers, and then succeed only while the server reads.
const bulk = 16 << 10

func (c *channel) CloseWrite() error { return c.streams[0].Close() }

func (c *channel) Stderr() io.ReadWriter {
	if len(c.streams) < 3 {
		return new(bytes.Buffer)
	}
	return c.streams[2]
}

func (c *channel) SendRequest(name string, _ bool, payload []byte) (bool, error) {
	var start struct{ Line string }
	if name != "exec" || ssh.Unmarshal(payload, &start) != nil {
		return false, errors.ErrUnsupported
	}
	if _, err := c.output.Peek(1); err != nil {
		if <-c.ended; !c.exited { // the server has closed the session instead, which x/crypto's channels report in this way
			return false, io.EOF
		}
	}
	_, _ = io.WriteString(c, start.Line+"\n") // the exit status tells of a shell that has ended
	return true, nil
}

func (c *channel) Close() error {
	c.once.Do(func() {
		for _, stream := range c.streams {
			_ = stream.Close()
		}
		_ = c.control.Close()
	})
	return nil
}
