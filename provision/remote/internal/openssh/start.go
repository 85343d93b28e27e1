package openssh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"
)

// Login says how to start a master.
type Login struct {
	Program       string
	Options       []string
	IdentityFiles []string
	Destination   string
	// Transport, unless it is nil, leads to the server. Start takes it over.
	Transport net.Conn
	// Timeout limits the time to the first question.
	Timeout time.Duration
	// Ask gets each question, and what ssh has printed since the last one. Its error ends the login.
	Ask func(q Question, printed string) ([]byte, error)
}

// ExitError is an ssh that has ended without a login.
type ExitError struct{ Printed string }

func (e *ExitError) Error() string {
	lines := strings.Split(e.Printed, "\n")
	return "ssh: " + cmp.Or(strings.TrimPrefix(strings.Join(lines[max(0, len(lines)-2):], "; "), "ssh: "), "ended without a message")
}

// ErrTimeout is returned when ssh neither logs in nor asks.
var ErrTimeout = errors.New("ssh does not finish the login")

const (
	// approvalTime is for a telephone or a hardware key. It is sshd's default LoginGraceTime.
	approvalTime = 2 * time.Minute
	socketPoll   = 5 * time.Millisecond
	// expanded are the characters that ssh replaces in a path.
	expanded = "%$"
)

// guardScript runs a command until descriptor 3 is closed, which also happens if this process is killed.
// It then ends its process group, and removes the directory $0.
const guardScript = `{ read -r _ <&3; kill 0; } >/dev/null 2>&1 &
trap : TERM
"$@" 3<&-
exec 2>/dev/null
kill 0
wait
rm -rf "$0"`

// process is a running ssh.
type process struct {
	questions *Questions
	log       *os.File
	ended     chan struct{}
	undo      []func()
}

// Start logs in. The context limits only this call.
func Start(ctx context.Context, l Login) (*Master, error) {
	p := &process{ended: make(chan struct{})}
	stop := sync.OnceFunc(func() {
		for i := len(p.undo) - 1; i >= 0; i-- {
			p.undo[i]()
		}
	})
	if err := p.start(l); err != nil {
		stop()
		return nil, fmt.Errorf("start ssh: %w", err)
	}
	client, err := p.await(ctx, l)
	if err != nil {
		stop()
		return nil, err
	}
	printed := p.printed()
	alive, end := context.WithCancel(context.Background())
	go func() {
		_ = client.Wait()
		end()
		stop()
	}()
	return &Master{open: client.OpenChannel, alive: alive, stop: stop, printed: printed}, nil
}

func (p *process) closeAtEnd(c io.Closer) { p.undo = append(p.undo, func() { c.Close() }) }

func (p *process) path(name string) string { return filepath.Join(p.questions.dir, name) }

func (p *process) start(l Login) (err error) {
	if l.Transport != nil {
		p.closeAtEnd(l.Transport)
	}
	p.questions, err = NewQuestions()
	if err != nil {
		return err
	}
	p.undo = append(p.undo, p.questions.Close)
	args, err := p.arguments(l)
	if err != nil {
		return err
	}
	// Unlike a pipe, a file is known to have all that ssh has printed before a question.
	stderr, err := os.Create(p.path("log"))
	if err != nil {
		return err
	}
	defer stderr.Close()
	p.log, err = os.Open(stderr.Name())
	if err != nil {
		return err
	}
	p.closeAtEnd(p.log)
	watched, lifeline, err := os.Pipe()
	if err != nil {
		return err
	}
	defer watched.Close()
	p.closeAtEnd(lifeline)

	cmd := exec.Command("/bin/sh", append([]string{"-c", guardScript, p.questions.dir, l.Program}, args...)...)
	cmd.Env = append(p.questions.Environ(), "DISPLAY="+cmp.Or(os.Getenv("DISPLAY"), "none")) // for askpass before OpenSSH 8.4
	cmd.Stderr, cmd.ExtraFiles = stderr, []*os.File{watched}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // muster needs the connection after an interrupt
	if l.Transport != nil {
		near, far, err := socketPair()
		if err != nil {
			return err
		}
		defer far.Close()
		p.closeAtEnd(near)
		cmd.Stdin, cmd.Stdout = far, far
		go func() { _, _ = io.Copy(l.Transport, near) }()
		go func() {
			_, _ = io.Copy(near, l.Transport)
			_ = near.Close()
		}()
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() {
		_ = cmd.Wait() // the log says more than the status
		close(p.ended)
	}()
	p.undo = append(p.undo, func() {
		lifeline.Close()
		select {
		case <-p.ended:
		case <-time.After(2 * time.Second):
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
			<-p.ended
		}
	})
	return nil
}

func (p *process) arguments(l Login) ([]string, error) {
	args := []string{"-N", "-S", p.path("socket"), "-oControlMaster=yes", "-oControlPersist=no", "-oBatchMode=no", "-oLogLevel=INFO"}
	if l.Transport != nil {
		args = append(args, "-oProxyCommand=-", "-oProxyUseFdpass=no") // its standard input and output
	}
	for i, file := range l.IdentityFiles {
		file, err := filepath.Abs(file)
		if err != nil {
			return nil, err
		}
		if strings.ContainsAny(file, expanded) {
			link := p.path(fmt.Sprint("identity-", i))
			for _, suffix := range []string{"", ".pub", "-cert.pub"} {
				if err := os.Symlink(file+suffix, link+suffix); err != nil {
					return nil, err
				}
			}
			file = link
		}
		args = append(args, "-i", file)
	}
	return append(append(args, l.Options...), "--", l.Destination), nil
}

// await answers questions until ssh listens on its socket, which it does after the login.
func (p *process) await(ctx context.Context, l Login) (*ssh.Client, error) {
	limit, poll := time.NewTimer(l.Timeout), time.NewTicker(socketPoll)
	defer poll.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-limit.C:
			return nil, ErrTimeout
		case <-p.ended:
			return nil, &ExitError{p.printed()}
		case q := <-p.questions.Asked:
			answer, err := l.Ask(q, p.printed())
			if err != nil {
				return nil, err
			}
			if !q.Notice {
				p.questions.Answer(answer)
			}
			limit.Reset(approvalTime)
		case <-poll.C:
			socket, err := net.Dial("unix", p.path("socket"))
			if err != nil {
				continue
			}
			p.closeAtEnd(socket)
			conn, channels, requests, err := ssh.NewControlClientConn(socket)
			if err != nil {
				return nil, err
			}
			return ssh.NewClient(conn, channels, requests), nil
		}
	}
}

// printed returns what ssh has printed since the last call.
func (p *process) printed() string {
	text, _ := io.ReadAll(p.log) // an incomplete log can still have the cause
	var kept strings.Builder
	for line := range strings.Lines(strings.ReplaceAll(string(text), "\r", "")) {
		if !strings.HasPrefix(line, "Warning: Permanently added") { // for a pinned key, to /dev/null
			kept.WriteString(line)
		}
	}
	return strings.TrimSpace(kept.String())
}

// socketPair returns a connection, and its other end for ssh.
func socketPair() (*net.UnixConn, *os.File, error) {
	syscall.ForkLock.RLock() // macOS has no SOCK_CLOEXEC
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fds[0])
		syscall.CloseOnExec(fds[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	near, far := os.NewFile(uintptr(fds[0]), "muster"), os.NewFile(uintptr(fds[1]), "ssh")
	defer near.Close()
	conn, err := net.FileConn(near)
	if err != nil {
		far.Close()
		return nil, nil, err
	}
	return conn.(*net.UnixConn), far, nil
}
