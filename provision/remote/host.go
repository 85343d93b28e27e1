package remote

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"muster/provision/hint"
)

// ErrConnectionLost is wrapped by errors of operations during which the
// connection was lost. Whether the operation took effect is unknown.
var ErrConnectionLost = hint.Add(errors.New("the SSH connection was lost"),
	"run the same command again when the host is reachable")

// maxSessions is below sshd's default MaxSessions of 10, which counts the
// sessions of uploads and of started processes too.
const maxSessions = 6

// OutputLimit is the number of bytes that are kept of each output of a command.
const OutputLimit = 4 << 20

const diskFull = "No space left on device"

// Host is the connection to one host. It may be used from many goroutines.
type Host struct {
	name       string
	address    string
	client     *ssh.Client
	log        *slog.Logger
	privilege  Privilege
	password   []byte // of sudo; nil if it needs none
	sessions   chan struct{}
	conns      *connections
	relay      string   // the program that relayScript uses; empty for none
	settings   []string // the names of the login's variables for etcd; see Command.OfUser
	relayed    sync.Map // the addresses that sshd does not forward to
	stage      stage
	stallLimit time.Duration
	attached   sync.Map
	closeOnce  sync.Once
	kept       *Kept
	way        string
	keptAs     string
	boot       *patience     // nil for none
	leaveTo    *serverLogins // nil unless Close leaves the connection to the next Dialer

	sftpDirs    string
	refusesSFTP atomic.Bool
}

func newHost(name, address string, client *ssh.Client, login loginAgain, log *slog.Logger) *Host {
	return &Host{
		name:       name,
		address:    address,
		client:     client,
		log:        log.With("host", name),
		sessions:   make(chan struct{}, maxSessions),
		stallLimit: stallLimit,
		sftpDirs:   sftpDirs,
		conns:      newConnections(client, login),
	}
}

// Name is Target.Name of the host.
func (h *Host) Name() string { return h.name }

// Address is the IP address or the DNS name of the host. It differs from
// Target.Address if that is a name in the SSH configuration.
func (h *Host) Address() string { return h.address }

// Lost is closed when the connection ends, for whatever reason.
func (h *Host) Lost() <-chan struct{} { return h.conns.alive.Done() }

// Attached returns the value that a package keeps with this connection under a key. The first call stores initial.
func (h *Host) Attached(key, initial any) any {
	value, _ := h.attached.LoadOrStore(key, initial)
	return value
}

// Close removes the files of uploads and closes the connection.
func (h *Host) Close() error {
	if h.leaveTo != nil {
		h.leaveTo.leave(h)
		return nil
	}
	if h.kept.keep(h) {
		return nil
	}
	return h.close()
}

func (h *Host) close() error {
	var err error
	h.closeOnce.Do(func() {
		h.stage.remove(h)
		err = ignoreClosed(h.client.Close())
	})
	return err
}

// Run runs a command to its end. Any other exit status than 0 is a *CommandError.
// When the context ends first, the session is closed; the command may or may
// not have finished.
func (h *Host) Run(ctx context.Context, c Command) (Result, error) {
	select {
	case h.sessions <- struct{}{}:
		defer func() { <-h.sessions }()
	case <-ctx.Done():
		return Result{}, h.commandError(ctx, c, ctx.Err(), "", "")
	}
	return untilStarted(h, func() (Result, error) { return h.runInSession(ctx, c) })
}

// unstartedError is a session that the server has closed before it accepted the command.
type unstartedError struct{ error }

func (e unstartedError) Unwrap() error { return e.error }

func startCommand(session *ssh.Session, line string) error {
	err := session.Start(line)
	if errors.Is(err, io.EOF) {
		return unstartedError{err}
	}
	return err
}

// untilStarted repeats a command that has not started. Dropbear closes the sessions without a command whenever another command ends.
func untilStarted[T any](h *Host, try func() (T, error)) (T, error) {
	const attempts = 20
	result, err := try()
	for i := 1; i < attempts && errors.As(err, new(unstartedError)) && h.conns.alive.Err() == nil; i++ {
		h.conns.scarce.Store(true) // a spare session would end in the same way
		result, err = try()
	}
	return result, err
}

func (h *Host) runInSession(ctx context.Context, c Command) (Result, error) {
	begin := time.Now()
	session, err := h.conns.session(ctx)
	if err != nil {
		return Result{}, h.commandError(ctx, c, err, "", "")
	}
	defer session.Close() //nolint:errcheck // it is closed already after a normal end
	if ctx.Err() != nil { // otherwise the command races with the closing of its session, and changes a host after Ctrl-C
		return Result{}, h.commandError(ctx, c, ctx.Err(), "", "")
	}
	stop := context.AfterFunc(ctx, func() { _ = session.Close() })
	defer stop()

	stdout, stderr := output{live: c.Stdout}, output{live: c.Stderr}
	l := h.launch(c)
	started, err := c.connectInput(session, l.opening)
	if err != nil {
		return Result{}, h.commandError(ctx, c, err, "", "")
	}
	session.Stdout, session.Stderr = &stdout, &stderr
	if l.dialog != nil {
		defer l.dialog.end()
		session.Stderr = io.MultiWriter(&stderr, l.dialog)
	}
	ended := make(chan error, 1)
	go func() {
		err := startCommand(session, l.line)
		if err == nil {
			go started()
			err = session.Wait()
		}
		ended <- err
	}()
	select {
	case err = <-ended:
	case <-ctx.Done():
		select {
		case err = <-ended:
		case <-time.After(time.Second): // sshd keeps the session of a process that waits for a disk
			return Result{}, h.commandError(ctx, c, ctx.Err(), "", "")
		}
	}
	h.log.Debug("ran", "command", c.Label, "elapsed", time.Since(begin), "error", err)
	if err != nil || !stdout.begun {
		failed := h.commandError(ctx, c, err, stdout.String(), stderr.String())
		failed.Lost = stdout.lost + stderr.lost
		if asLogin := c.AsLogin || len(h.privilege.Become) == 0; asLogin && !stdout.begun && failed.Err == nil {
			failed.Err = errLoginShell
		}
		if strings.Contains(failed.Stderr, diskFull) {
			return Result{}, hint.Add(failed, "free disk space on "+h.name)
		}
		if killed(err) {
			return Result{}, hint.Add(failed, "check with `journalctl -e` on "+h.name+" whether it shuts down or lacks memory, then run the same command again")
		}
		return Result{}, failed
	}
	return Result{Stdout: stdout.String(), Stderr: stderr.String(), Lost: stdout.lost + stderr.lost, Elapsed: time.Since(begin)}, nil
}

// connectInput gives a session its input, and returns what to run once the command has started.
func (c Command) connectInput(session *ssh.Session, opening io.Reader) (started func(), err error) {
	if c.feed == nil {
		session.Stdin = io.MultiReader(opening, cmp.Or[io.Reader](c.Stdin, strings.NewReader("")))
		return func() {}, nil
	}
	stdin, err := session.StdinPipe()
	return func() {
		_, _ = io.Copy(stdin, opening) // the command reports its end
		c.feed(stdin)
	}, err
}

// Process is a command that keeps running.
type Process struct {
	Stdin   io.WriteCloser
	Stdout  io.Reader
	session *ssh.Session
}

// Start begins a command that runs until its Process, or the connection, is
// closed.
func (h *Host) Start(c Command) (*Process, error) {
	return untilStarted(h, func() (*Process, error) { return h.startInSession(c) })
}

func (h *Host) startInSession(c Command) (*Process, error) {
	ctx := context.Background()
	session, err := h.conns.session(h.conns.alive)
	if err != nil {
		return nil, h.commandError(ctx, c, err, "", "")
	}
	p := &Process{session: session}
	if p.Stdin, err = session.StdinPipe(); err == nil {
		var stdout io.Reader
		if stdout, err = session.StdoutPipe(); err == nil {
			p.Stdout = &outputReader{r: bufio.NewReader(stdout)}
			err = p.start(h.launch(c))
		}
	}
	if err != nil {
		_ = session.Close()
		return nil, h.commandError(ctx, c, err, "", "")
	}
	return p, nil
}

func (p *Process) start(l launch) error {
	if l.dialog != nil {
		stderr, err := p.session.StderrPipe()
		if err != nil {
			return err
		}
		go func() {
			defer l.dialog.end()
			_, _ = io.Copy(l.dialog, stderr)
		}()
	}
	if err := startCommand(p.session, l.line); err != nil {
		return err
	}
	_, err := io.Copy(p.Stdin, l.opening)
	return err
}

// Close ends the command by closing its standard input, and waits for its end.
func (p *Process) Close() error {
	_ = p.Stdin.Close()
	done := make(chan struct{})
	go func() {
		_ = p.session.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(2 * time.Second): // it does not end: the channel closes anyway
	}
	return ignoreClosed(p.session.Close())
}

// errLoginShell is the cause when a host accepts a command and does not run it.
var errLoginShell = hint.Add(errors.New("the login shell did not run the command"),
	"log in with ssh and check that the account has a shell, and that no startup file or ForceCommand ends the session")

// killed reports whether another process or the kernel ended the command. A shell
// reports the signal of its last command in the exit status.
func killed(err error) bool {
	var exit *ssh.ExitError
	if !errors.As(err, &exit) {
		return false
	}
	signal := syscall.Signal(exit.ExitStatus() - 128)
	return signal == syscall.SIGKILL || signal == syscall.SIGTERM
}

func (h *Host) commandError(ctx context.Context, c Command, err error, stdout, stderr string) *CommandError {
	c.Stdin, c.Stdout, c.Stderr, c.feed = nil, nil, nil, nil
	out := &CommandError{Host: h.name, Command: c, ExitStatus: -1, Stdout: stdout, Stderr: stderr}
	var exit *ssh.ExitError
	switch {
	case err == nil:
		out.ExitStatus = 0
	case ctx.Err() != nil:
		out.Err = context.Cause(ctx)
	case errors.As(err, &exit) && exit.Signal() != "":
		out.Err = fmt.Errorf("killed by signal %s", exit.Signal())
	case errors.As(err, &exit):
		out.ExitStatus = exit.ExitStatus()
	default:
		out.Err = h.diagnose(err)
	}
	return out
}

// diagnose returns the same error for all signs of a lost connection.
func (h *Host) diagnose(err error) error {
	var noStatus *ssh.ExitMissingError
	// The library has no error type for a connection that ends while a channel is opened.
	if errors.As(err, &noStatus) || err != nil && strings.HasSuffix(err.Error(), "in response to channel open: <nil>") {
		return fmt.Errorf("%w (%w)", ErrConnectionLost, err)
	}
	for _, sign := range []error{io.EOF, net.ErrClosed, syscall.EPIPE, syscall.ECONNRESET, sftp.ErrSSHFxConnectionLost} {
		if errors.Is(err, sign) {
			return fmt.Errorf("%w (%w)", ErrConnectionLost, err)
		}
	}
	select {
	case <-h.Lost():
		return fmt.Errorf("%w (%w)", ErrConnectionLost, err)
	default:
		return err
	}
}

// Privilege says who logged in and how that user becomes root.
type Privilege struct {
	User string
	Root bool
	// Become goes before a command to run it as root; empty for root.
	Become []string
	// Problem says why the user cannot become root; empty if that works.
	Problem string
}

// Privilege returns who logged in and how that user becomes root.
func (h *Host) Privilege() Privilege { return h.privilege }

//go:embed privilege.sh
var privilegeScript string

// findSettingsScript prints one line with the names for Host.settings.
const findSettingsScript = `echo $(env 2>/dev/null | grep -Eo '^(ETCD|ETCDCTL|MUSTERD)_[A-Za-z0-9_]+' 2>/dev/null)` + "\n"

// examine finds out how to become root, how to relay connections, and which variables to remove.
func (h *Host) examine(ctx context.Context) error {
	result, err := h.Run(ctx, Command{
		Label: "check for root access", Script: findSettingsScript + findRelayScript + privilegeScript, AsLogin: true,
	})
	if err != nil {
		return err
	}
	settings, rest, _ := strings.Cut(result.Stdout, "\n")
	relay, rest, _ := strings.Cut(rest, "\n")
	h.settings = strings.Fields(settings)
	h.relay, h.privilege = relay, parsePrivilege(rest)
	if h.privilege.Problem == "sudo-rs" {
		return h.examineSudoRS(ctx)
	}
	return nil
}

func parsePrivilege(text string) Privilege {
	user, how, _ := strings.Cut(strings.TrimSpace(text), "\n")
	p := Privilege{User: user}
	switch how {
	case "root":
		p.Root = true
	case "sudo", "doas":
		p.Become = []string{how, "-n"}
	case "":
		p.Problem = "cannot become root"
	default:
		p.Problem = how
		if strings.Contains(how, "must have a tty") {
			p.Problem = fmt.Sprintf("requiretty is set in /etc/sudoers; add \"Defaults:%s !requiretty\" with visudo", user)
		}
	}
	return p
}
