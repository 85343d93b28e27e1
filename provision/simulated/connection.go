package simulated

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"
)

// handshakeLimit bounds a login, as sshd's LoginGraceTime does.
const handshakeLimit = 30 * time.Second

// sshServer is a host's sshd.
type sshServer struct {
	host      *Host
	user      string        // who may log in
	login     ssh.PublicKey // and with which key
	key       ssh.Signer
	otherKey  ssh.Signer // shown by Faults.ChangedHostKey
	listeners []net.Listener
	work      sync.WaitGroup // connections and what runs in them
	// booting delays new connections, as TCP does for a machine that does not answer yet.
	booting sync.Mutex
	traffic trafficCounter

	mu    sync.Mutex
	conns map[net.Conn]struct{}
	down  bool          // no connections are accepted
	off   chan struct{} // closed when the host goes down
}

// start accepts connections until close.
func (s *sshServer) start() {
	for _, l := range s.listeners {
		s.work.Go(func() { s.accept(l) })
	}
}

// setDown stops or resumes accepting; going down drops what is connected.
func (s *sshServer) setDown(down bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down == down {
		return
	}
	s.down = down
	if !down {
		s.off = make(chan struct{})
		return
	}
	s.dropLocked() // first: no client learns how its command ended
	close(s.off)
}

// drop closes all connections.
func (s *sshServer) drop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropLocked()
}

func (s *sshServer) dropLocked() {
	for c := range s.conns {
		_ = c.Close() // the other end may have been first
	}
}

// stopListening gives the ports back.
func (s *sshServer) stopListening() error {
	var failed []error
	for _, l := range s.listeners {
		// A test may have switched the host off before its cleanup does.
		if err := l.Close(); !errors.Is(err, net.ErrClosed) {
			failed = append(failed, err)
		}
	}
	return errors.Join(failed...)
}

func (s *sshServer) accept(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			if !errors.Is(err, net.ErrClosed) {
				s.host.log.Error("accept", "error", err)
			}
			return
		}
		if !s.admit(conn) {
			_ = conn.Close() // refused on purpose
			continue
		}
		s.work.Go(func() {
			defer s.release(conn)
			if err := s.serve(conn); err != nil {
				s.host.log.Debug("connection ended", "error", err)
			}
		})
	}
}

func (s *sshServer) admit(conn net.Conn) bool {
	s.traffic.connections.Add(1)
	s.booting.Lock()
	defer s.booting.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down || s.host.faults.get().RefuseConnections {
		return false
	}
	s.conns[conn] = struct{}{}
	return true
}

func (s *sshServer) release(conn net.Conn) {
	s.mu.Lock()
	delete(s.conns, conn)
	s.mu.Unlock()
	_ = conn.Close() // may be closed already
}

func (s *sshServer) serverConfig() *ssh.ServerConfig {
	config := &ssh.ServerConfig{
		PublicKeyCallback: func(meta ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
			if s.login == nil || meta.User() != s.user || !bytes.Equal(key.Marshal(), s.login.Marshal()) {
				return nil, fmt.Errorf("%s may not log in with %s", meta.User(), ssh.FingerprintSHA256(key))
			}
			return &ssh.Permissions{}, nil
		},
	}
	if s.host.faults.get().ChangedHostKey {
		config.AddHostKey(s.otherKey)
	} else {
		config.AddHostKey(s.key)
	}
	return config
}

// serve speaks SSH on one connection until it ends.
func (s *sshServer) serve(conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(handshakeLimit)); err != nil {
		return err
	}
	server, channels, requests, err := ssh.NewServerConn(atDistance(countedConn{conn, &s.traffic}, s.host.faults.get().RoundTrip), s.serverConfig())
	if err != nil {
		return fmt.Errorf("handshake: %w", err)
	}
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return err
	}
	// Reject requests such as keepalives, which is a valid response.
	go ssh.DiscardRequests(requests)
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	for c := range channels {
		switch c.ChannelType() {
		case "session":
			work.Go(func() { s.session(ctx, conn, server.User(), c) })
		case "direct-tcpip":
			work.Go(func() { s.forward(ctx, c) })
		default:
			if err := c.Reject(ssh.UnknownChannelType, "simulated host: "+c.ChannelType()+" is not supported"); err != nil {
				return err
			}
		}
	}
	return server.Wait()
}

// session serves one session channel: environment, then one program.
func (s *sshServer) session(ctx context.Context, conn net.Conn, user string, c ssh.NewChannel) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	channel, requests, err := c.Accept()
	if err != nil {
		return
	}
	defer channel.Close() //nolint:errcheck // the other end may have been first
	sh := newUserShell(s.host, user)
	var program sync.WaitGroup
	defer program.Wait()
	started := false
	for r := range requests {
		var start func()
		ok := true
		switch r.Type {
		case "env":
			var p struct{ Name, Value string }
			if ok = ssh.Unmarshal(r.Payload, &p) == nil; ok {
				sh.env[p.Name] = p.Value
			}
		case "pty-req", "window-change":
		case "signal":
			cancel()
		case "exec", "shell", "subsystem":
			start = sh.asked(ctx, conn, r, channel)
			ok = start != nil && !started
		default:
			ok = false
		}
		// Reply first: a program that ends immediately closes the channel.
		if r.WantReply {
			if err := r.Reply(ok, nil); err != nil {
				return
			}
		}
		if ok && start != nil {
			started = true
			s.traffic.sessions.Add(1)
			program.Go(start)
		}
	}
}

// asked returns the function that runs what a request asks for, or nil for an
// unknown request. The function closes the channel.
func (s *userShell) asked(ctx context.Context, conn net.Conn, r *ssh.Request, channel ssh.Channel) func() {
	var p struct{ Text string }
	if r.Type != "shell" && ssh.Unmarshal(r.Payload, &p) != nil {
		return nil
	}
	if r.Type == "subsystem" {
		if p.Text != "sftp" {
			return nil
		}
		return func() {
			defer channel.Close() //nolint:errcheck // the other end may have been first
			if err := s.serveSFTP(stdio{in: &upload{Reader: channel, host: s.host, conn: conn}, out: channel, err: io.Discard}); err != nil {
				s.host.log.Debug("sftp ended", "error", err)
			}
		}
	}
	return func() {
		defer channel.Close() //nolint:errcheck // the other end may have been first
		status := s.login(ctx, conn, r.Type, p.Text, channel)
		// The client may have disconnected.
		_, _ = channel.SendRequest("exit-status", false, ssh.Marshal(struct{ Status uint32 }{uint32(status)}))
	}
}

// login runs what the client asked for: a command line, or a script on
// standard input when it asked for a shell.
func (s *userShell) login(ctx context.Context, conn net.Conn, kind, text string, channel ssh.Channel) int {
	in := &upload{Reader: channel, host: s.host, conn: conn}
	if kind == "shell" {
		text = "sh -s"
	}
	ctx, end := s.host.ssh.untilHangup(ctx)
	defer end()
	return s.run(ctx, text, nil, s.env["HOME"], stdio{in: in, out: &lockedWriter{w: channel}, err: &lockedWriter{w: channel.Stderr()}})
}

// lockedWriter lets the commands of a pipeline share an output. Two writes to an SSH channel at the same time corrupt a packet.
type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (l *lockedWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(p)
}

// hangupKey is the key of an *atomic.Bool in the context of a program. It says that the
// program ignores the end of its connection.
type hangupKey struct{}

// untilHangup returns the context of a program. It ends with the connection, whose
// context is ctx, or with the host.
func (s *sshServer) untilHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	ignored := &atomic.Bool{}
	program, end := context.WithCancel(context.WithValue(context.WithoutCancel(ctx), hangupKey{}, ignored))
	stop := context.AfterFunc(ctx, func() {
		if !ignored.Load() {
			end()
		}
	})
	s.mu.Lock()
	off := s.off
	s.mu.Unlock()
	go func() {
		select {
		case <-off:
			end()
		case <-program.Done():
		}
	}()
	return program, func() {
		stop()
		end()
	}
}

// trapTool simulates a trap that ignores signals. With HUP, a script continues when its
// connection ends.
func trapTool(c *call) error {
	if ignored, ok := c.ctx.Value(hangupKey{}).(*atomic.Bool); ok && slices.Contains(c.args, "HUP") {
		ignored.Store(true)
	}
	return nil
}

// upload counts what the client sends against Faults.DropUploadAfter.
type upload struct {
	io.Reader
	host *Host
	conn net.Conn
}

func (u *upload) Read(p []byte) (int, error) {
	n, err := u.Reader.Read(p)
	if u.host.faults.upload(n) {
		return n, errors.Join(errors.New("simulated host: the connection was closed by a fault"), u.conn.Close())
	}
	return n, err
}

// forward serves direct-tcpip: a connection from the host to a loopback
// address.
func (s *sshServer) forward(ctx context.Context, c ssh.NewChannel) {
	var to struct {
		Host       string
		Port       uint32
		OriginHost string
		OriginPort uint32
	}
	if err := ssh.Unmarshal(c.ExtraData(), &to); err != nil {
		_ = c.Reject(ssh.ConnectionFailed, err.Error()) // the client is told or gone
		return
	}
	if ip := net.ParseIP(to.Host); to.Host != "localhost" && (ip == nil || !ip.IsLoopback()) {
		_ = c.Reject(ssh.Prohibited, "simulated host: only loopback addresses can be reached") // as above
		return
	}
	switch f := s.host.faults.get(); {
	case f.NoForwarding:
		_ = c.Reject(ssh.Prohibited, "open failed") // as above
		return
	case slices.Contains(f.Unreachable, int(to.Port)):
		_ = c.Reject(ssh.ConnectionFailed, "No route to host") // as above
		return
	case slices.Contains(f.Filtered, int(to.Port)):
		<-ctx.Done()
		return
	}
	target, err := s.host.dialer(to.Host).DialContext(ctx, "tcp", net.JoinHostPort(to.Host, strconv.Itoa(int(to.Port))))
	if err != nil {
		_ = c.Reject(ssh.ConnectionFailed, err.Error()) // as above
		return
	}
	s.traffic.forwards.Add(1)
	defer target.Close() //nolint:errcheck // both directions have ended
	channel, requests, err := c.Accept()
	if err != nil {
		return
	}
	defer channel.Close() //nolint:errcheck // both directions have ended
	go ssh.DiscardRequests(requests)
	stop := context.AfterFunc(ctx, func() { _ = target.Close() })
	defer stop()
	var both sync.WaitGroup
	both.Go(func() {
		_, _ = io.Copy(filtered{target, s.host, int(to.Port)}, channel) // an end is an end
		if half, ok := target.(*net.TCPConn); ok {
			_ = half.CloseWrite() // may be closed already
		}
	})
	both.Go(func() {
		_, _ = io.Copy(channel, target) // an end is an end
		_ = channel.CloseWrite()        // may be closed already
	})
	both.Wait()
}

// filtered ends a forwarded connection whose port has become unreachable.
type filtered struct {
	to   net.Conn
	host *Host
	port int
}

func (f filtered) Write(p []byte) (int, error) {
	if slices.Contains(f.host.faults.get().Unreachable, f.port) {
		_ = f.to.Close() // the write reports that
	}
	return f.to.Write(p)
}
