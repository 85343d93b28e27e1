package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/provision/hint"
	"muster/provision/remote/internal/openssh"
)

// Options of a Dialer. With the zero value, it does what ssh does.
type Options struct {
	Log *slog.Logger
	// Prompt asks for a passphrase, a password or a code; nil without a terminal.
	Prompt Prompt
	// Sudo has the password for hosts whose sudo asks for one; nil for none.
	Sudo *Sudo
	// CacheDir, unless it is empty, remembers which key of a host has a pinned fingerprint. That saves connections.
	CacheDir string
	// SSHDir has the default identities and known_hosts. Default is .ssh in $HOME, or
	// in the home directory of the account if only that has one.
	SSHDir string
	// ConfigFiles are read in order, the first value wins; default
	// SSHDir/config and /etc/ssh/ssh_config.
	ConfigFiles []string
	// AgentSocket defaults to IdentityAgent of the SSH configuration, and to
	// $SSH_AUTH_SOCK without one; "none" means no agent.
	AgentSocket string
	// ConnectTimeout is the time for a host to accept a connection. Default
	// DefaultConnectTimeout.
	ConnectTimeout time.Duration
	// HandshakeTimeout limits the time from there to the login, without the time
	// that the operator needs to type. Default 20 s.
	HandshakeTimeout time.Duration
	// RetryFor is the time to retry a host that refuses connections. Default 5 s.
	RetryFor time.Duration
	// AwaitBoot extends the first connection to a host that is still starting, or lacks the key: it is repeated for
	// ConnectTimeout, or for as many seconds as the SSH configuration has ConnectionAttempts.
	AwaitBoot bool
	// KeepAlive is the interval of keepalive requests; a connection that
	// receives nothing for three intervals is closed. Default 15 s.
	KeepAlive time.Duration
	// Kept, unless it is nil, keeps uploads for the next Dialer. The caller closes it.
	Kept *Kept
	// Masters, unless it is nil, keeps the logins of OpenSSH for other Dialers. The caller closes it.
	Masters *Masters
	// Advance is for a look at the hosts just before a command works on them. The Dialer and its connections stay in
	// Masters, and the next NewDialer resumes it with its own Sudo, Kept and CacheDir. So nobody logs in or is asked twice.
	// The wait of AwaitBoot is left to that one, too.
	Advance bool
}

// DefaultConnectTimeout is enough if two packets are lost.
const DefaultConnectTimeout = 5 * time.Second

// Dialer connects to hosts. Hosts behind the same bastion share the connection to it.
type Dialer struct {
	opts    Options
	config  clientConfig
	keys    *keyring
	masters *Masters

	knownHosts sync.Mutex // for writing

	mu       sync.Mutex
	bastions map[string]*bastion
}

type bastion struct {
	once           sync.Once
	client         *ssh.Client
	err            error
	startsNoMaster bool
}

// DefaultSSHDir returns the default of Options.SSHDir; empty if the user has no home directory.
func DefaultSSHDir() string {
	_, passwdHome := account() // ssh uses this one
	return sshDir(os.Getenv("HOME"), passwdHome)
}

// NewDialer returns a Dialer for the user's SSH configuration.
func NewDialer(opts Options) (*Dialer, error) {
	if d := opts.Masters.resume(opts); d != nil {
		return d, nil
	}
	if opts.Log == nil {
		opts.Log = slog.New(slog.DiscardHandler)
	}
	if opts.SSHDir == "" {
		if opts.SSHDir = DefaultSSHDir(); opts.SSHDir == "" {
			return nil, hint.Add(errors.New("the directory ~/.ssh is unknown"), "set HOME to your home directory")
		}
	}
	if opts.ConfigFiles == nil {
		opts.ConfigFiles = []string{filepath.Join(opts.SSHDir, "config"), systemConfig}
	}
	if opts.ConnectTimeout == 0 {
		opts.ConnectTimeout = DefaultConnectTimeout
	}
	if opts.HandshakeTimeout == 0 {
		opts.HandshakeTimeout = 20 * time.Second
	}
	if opts.RetryFor == 0 {
		opts.RetryFor = 5 * time.Second
	}
	if opts.KeepAlive == 0 {
		opts.KeepAlive = 15 * time.Second
	}
	return &Dialer{
		opts:     opts,
		config:   readClientConfig(opts),
		keys:     newKeyring(opts),
		masters:  cmp.Or(opts.Masters, new(Masters)),
		bastions: map[string]*bastion{},
	}, nil
}

// Dial connects and logs in to one host and finds out how to become root
// there. The context limits only this call.
func (d *Dialer) Dial(ctx context.Context, t Target) (*Host, error) {
	return d.DialAndTell(ctx, t, d.logWait)
}

func (d *Dialer) logWait(text string) { d.opts.Log.Warn(text) }

// warnOnce logs a warning that several logins of a command have a reason for.
func (d *Dialer) warnOnce(text string, args ...any) {
	if _, repeated := d.masters.warned.LoadOrStore(text, true); !repeated {
		d.opts.Log.Warn(text, args...)
	}
}

// DialAndTell is Dial. It calls tell with a line for the user when it begins to wait for a host; see Options.AwaitBoot.
func (d *Dialer) DialAndTell(ctx context.Context, t Target, tell func(text string)) (*Host, error) {
	route, err := d.patientRoute(ctx, t, tell)
	if err != nil {
		return nil, err
	}
	key := t.Name + routeKey(route)
	if h := d.opts.Kept.take(key); h != nil {
		return h, nil
	}
	last, logins := route[len(route)-1], d.masters.of(route)
	h := logins.takeOpened(t.Name, d.opts.Log)
	if h == nil {
		if h, err = d.open(ctx, t, route); err != nil {
			return nil, err
		}
	}
	if d.opts.Advance && d.opts.Masters != nil {
		h.leaveTo = logins
		return h, nil
	}
	h.kept, h.keptAs, h.boot = d.opts.Kept, key, d.bootTime(route, tell)
	if d.opts.Sudo != nil && needsPassword(h.privilege) {
		if err := d.opts.Sudo.try(ctx, h, last.user+"@"+last.address()); err != nil {
			_ = h.Close()
			return nil, err
		}
	}
	return h, nil
}

// open logs in to the last of route, and examines it.
func (d *Dialer) open(ctx context.Context, t Target, route []hop) (*Host, error) {
	last := route[len(route)-1]
	client, way, err := d.reach(ctx, t, route, nil)
	if err != nil {
		return nil, err
	}
	login := func(ctx context.Context, used []*openssh.Master) (*ssh.Client, error) {
		client, _, err := d.reach(ctx, t, route, used)
		return client, err
	}
	h := newHost(t.Name, last.host, client, login, d.opts.Log)
	h.way = way
	if err := examineWhenOpen(ctx, h, last); err != nil {
		_ = h.Close()
		return nil, err
	}
	return h, nil
}

// approach connects to the bastions of a route and returns the last one; nil without
// any. Ways has their part of Host.Way.
func (d *Dialer) approach(ctx context.Context, t Target, route []hop) (via *ssh.Client, ways string, err error) {
	for i, h := range route[:len(route)-1] {
		if via, err = d.bastion(ctx, via, route[:i+1]); err != nil {
			return nil, "", fmt.Errorf("%s: bastion %s: %w", t.Name, h.address(), err)
		}
		ways += "; bastion " + h.name + ": " + wayOf(via)
	}
	return via, ways, nil
}

// Close closes the connections to bastions, and with them those to the hosts
// behind.
func (d *Dialer) Close() error {
	if d.opts.Advance && d.opts.Masters != nil && d.masters.handOver(d) {
		return nil
	}
	d.masters.closeOpened() // they may lead through the bastions
	if d.opts.Kept.keepBastions(d) {
		return nil
	}
	return d.closeBastions()
}

func (d *Dialer) closeBastions() error {
	if d.opts.Masters == nil {
		d.masters.Close()
	} else if d.masters.needs(d) {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var errs []error
	for key, b := range d.bastions {
		if b.client != nil {
			errs = append(errs, ignoreClosed(b.client.Close()))
		}
		delete(d.bastions, key)
	}
	return errors.Join(errs...)
}

// bastion returns the shared connection to the last of route, through via. After a
// failure, and when the connection is lost, the next call connects again.
func (d *Dialer) bastion(ctx context.Context, via *ssh.Client, route []hop) (*ssh.Client, error) {
	key, last := routeKey(route), route[len(route)-1]
	d.mu.Lock()
	b := d.bastions[key]
	if b == nil {
		b = &bastion{}
		d.bastions[key] = b
	}
	d.mu.Unlock()
	b.once.Do(func() {
		b.startsNoMaster = last.startsNoMaster
		client, err := d.logIn(ctx, via, route, nil)
		d.mu.Lock() // Close may read client at any time
		b.client, b.err = client, err
		d.mu.Unlock()
		if err != nil {
			d.forget(key, b)
			return
		}
		go func() {
			_ = client.Wait()
			d.forget(key, b)
		}()
	})
	if b.startsNoMaster && !last.startsNoMaster && errors.As(b.err, new(*obstacle)) { // the attempt of another host
		return d.bastion(ctx, via, route)
	}
	return b.client, b.err
}

func (d *Dialer) forget(key string, b *bastion) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.bastions[key] == b {
		delete(d.bastions, key)
	}
}

// retryPause is the time between attempts on a host that refuses connections.
const retryPause = 200 * time.Millisecond

// connect logs in to one server. It retries while the server is starting, asks for
// other host keys until the pinned one is presented, and offers the remaining keys
// in a new connection if the server allows no more attempts.
func (d *Dialer) connect(ctx context.Context, via *ssh.Client, h hop, check *hostKeyCheck) (*ssh.Client, error) {
	if h.passesDescriptor() {
		return nil, &obstacle{error: fmt.Errorf("%s: the built-in client does not support ProxyUseFdpass", h.title()), forSSH: true}
	}
	l := &login{hop: h, tried: map[string]bool{}}
	deadline := time.Now().Add(d.opts.RetryFor)
	var refused error // the first refusal of a host key is the one to report
	for i := 0; i < len(check.offers); {
		tried := len(l.tried)
		client, err := d.attempt(ctx, via, l, check, check.offers[i])
		if err == nil {
			return client, nil
		}
		l.connections++
		pause, cause := l.whileStarting(err)
		if pause == 0 && h.patience.lasts() && d.lacksKey(ctx, l, err) {
			pause, cause = keyPause(l.refusals, l.connections), "it does not accept the key yet"
		}
		switch {
		case errors.Is(err, ErrHostKey):
			if isRevoked(err) { // it is the pinned key, so the search is over
				return nil, err
			}
			if refused == nil {
				if refused = err; check.wasRefused(err) {
					return nil, err
				}
			}
			i++
		case l.closedEarly(err) && len(l.tried) > tried:
		case h.patience.wait(ctx, h.address(), pause, cause):
			l = &login{hop: h, tried: map[string]bool{}, refusals: l.refusals + min(1, len(l.tried))}
		case worthRetry(err) && h.tunnel == nil && time.Now().Before(deadline) && ctx.Err() == nil:
			select {
			case <-ctx.Done():
			case <-time.After(retryPause):
			}
		case ctx.Err() != nil || refused != nil && l.hostKeyType == "":
			return nil, d.loginError(ctx, l, err)
		default:
			return nil, d.asObstacle(l, err, d.loginError(ctx, l, err))
		}
	}
	check.rememberRefusal(refused)
	return nil, refused
}

// worthRetry is true for the answers of a host whose sshd does not listen yet. A connection that sshd has
// dropped is not repeated: OpenSSH 9.8 and later penalize the source for connections without a login.
func worthRetry(err error) bool {
	if channel, ok := errors.AsType[*ssh.OpenChannelError](err); ok { // the bastion's view of the host
		return channel.Reason == ssh.ConnectionFailed
	}
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, openssh.ErrNotForwarded)
}

func (d *Dialer) attempt(ctx context.Context, via *ssh.Client, l *login, check *hostKeyCheck, offer []string) (*ssh.Client, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	conn, err := d.dialHop(ctx, via, l.hop)
	if err != nil {
		return nil, err
	}
	// Channels through a bastion have no deadlines, so a timer closes.
	go d.watch(ctx, cancel)
	held, release := d.keys.agents.keys(ctx, l.hop.agent)
	defer release()
	l.offers, l.problems = d.keys.offers(l.hop, held)

	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	var mistrust error
	watched := &watchedConn{Conn: conn}
	c, chans, reqs, err := ssh.NewClientConn(watched, l.hop.address(), &ssh.ClientConfig{
		Config:            l.hop.algorithms,
		User:              l.hop.user,
		Auth:              []ssh.AuthMethod{ssh.KeyboardInteractive(l.answerNothing)},
		AuthCallback:      l.next,
		HostKeyAlgorithms: offer,
		HostKeyCallback: func(_ string, addr net.Addr, key ssh.PublicKey) error {
			mistrust = check.verify(addr, key)
			if mistrust == nil {
				l.hostKeyType, l.hostKey = plainType(key.Type()), ssh.FingerprintSHA256(plainKey(key))
			}
			return mistrust
		},
		BannerCallback: func(text string) error {
			l.banner = text
			return nil
		},
		ClientVersion: "SSH-2.0-muster",
	})
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	switch {
	case mistrust != nil:
		return nil, mistrust
	case err != nil:
		_ = conn.Close()
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		if proxy, ok := conn.(*proxyConn); ok {
			err = proxy.explain(err)
		}
		return nil, err
	}
	client := ssh.NewClient(c, chans, reqs)
	go watched.keepAlive(client, d.opts.KeepAlive)
	return client, nil
}

var errHandshakeTimeout = hint.Add(errors.New("timeout during the SSH handshake"),
	"check that the port belongs to an SSH server and that no firewall blocks it")

// watch cancels the attempt when the handshake takes too long. While the
// operator types a passphrase or touches a key, it waits.
func (d *Dialer) watch(ctx context.Context, cancel context.CancelCauseFunc) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(d.opts.HandshakeTimeout):
			if d.keys.asking.Load() == 0 {
				cancel(errHandshakeTimeout)
				return
			}
		}
	}
}

func (d *Dialer) dialHop(ctx context.Context, via *ssh.Client, h hop) (net.Conn, error) {
	if via == nil && h.proxyCommand != "" {
		return d.dialByProxy(ctx, h)
	}
	ctx, cancel := context.WithTimeout(ctx, d.opts.ConnectTimeout)
	defer cancel()
	if h.tunnel != nil {
		return h.tunnel(ctx)
	}
	if via != nil {
		return via.DialContext(ctx, "tcp", h.address())
	}
	var dialer net.Dialer
	if ip := net.ParseIP(h.bindAddress); ip != nil {
		dialer.LocalAddr = &net.TCPAddr{IP: ip}
	}
	return dialer.DialContext(ctx, h.network, h.address())
}

// loginError says what was attempted and how to fix it.
func (d *Dialer) loginError(ctx context.Context, l *login, err error) error {
	var slow net.Error
	var channel *ssh.OpenChannelError
	var known interface{ Hint() string }
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%s: connect: %w", l.hop.title(), err)
	case errors.As(err, &slow) && slow.Timeout():
		cause := fmt.Sprintf("no answer within %v", d.opts.ConnectTimeout)
		return l.hop.unreachable(cause, hint.Add(fmt.Errorf("%s (%w)", cause, err),
			"check the address, the port and that the host is up, or pass a longer --connect-timeout"))
	case l.isRefusal(err):
		err = l.refused()
		refusal := l.hop.unreachable(err.Error(), err)
		refusal.Refused = true
		return refusal
	case errors.As(err, &channel) && channel.Reason == ssh.Prohibited:
		return hint.Add(fmt.Errorf("%s: connect: the bastion does not forward the connection: %w", l.hop.title(), err),
			"allow it in the bastion's sshd_config (AllowTcpForwarding, DisableForwarding, PermitOpen), or use a ProxyCommand")
	case errors.Is(err, openssh.ErrNotForwarded):
		return l.hop.unreachable(whyNotReached(err),
			hint.Add(err, "check the address, the port, that sshd is running, and that the bastion allows forwarding"))
	case l.endedAfterKey(err):
		return hint.Add(fmt.Errorf("%s: log in as %s: the host accepts the key and ends the login%s (%w)",
			l.hop.title(), l.hop.user, l.lastWords(), err),
			"if the host is still starting, pass --connect-timeout 2m to wait for it; otherwise check /run/nologin and the account there")
	case errors.As(err, &known):
		return fmt.Errorf("%s: connect: %w", l.hop.title(), err)
	case errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET):
		return hint.Add(fmt.Errorf("%s: connect: %w", l.hop.title(), err),
			"check the address, the port and that sshd is running; sshd also drops connections for a while after failed logins (PerSourcePenalties)")
	}
	err = hint.Add(err, "check the address, the port and that sshd is running")
	if cause := whyNotReached(err); cause != "" {
		return l.hop.unreachable(cause, err)
	}
	return fmt.Errorf("%s: connect: %w", l.hop.title(), err)
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) || errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
