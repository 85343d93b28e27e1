package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"muster/provision/hint"
	"muster/provision/remote/internal/openssh"
	"muster/templates/shellword"
)

// proxyConn is a connection through a ProxyCommand: its standard input and output.
type proxyConn struct {
	io.Reader
	io.Writer
	command   string
	cmd       *exec.Cmd
	pipes     []io.Closer
	stderr    output
	ended     chan struct{}
	once      sync.Once
	questions *openssh.Questions // nil for none
	// settled, unless it is nil, is called when the command has connected or ended.
	settled func()
}

func (p *proxyConn) Read(data []byte) (int, error) {
	n, err := p.Reader.Read(data)
	if p.settled != nil {
		p.settled()
	}
	return n, err
}

// quietProxyTime is how long a ProxyCommand that neither asks nor connects holds up the others.
const quietProxyTime = 3 * time.Second

// dialByProxy starts the ProxyCommand of a hop. Commands that ask start one after the other.
func (d *Dialer) dialByProxy(ctx context.Context, h hop) (net.Conn, error) {
	prompt := d.prompter(ctx, h)
	if prompt == nil || os.Getenv("SSH_ASKPASS_REQUIRE") != "" {
		return startProxy(h.proxyCommand, nil, nil)
	}
	endTurn, err := d.masters.proxyTurn.take(ctx)
	if err != nil {
		return nil, err
	}
	if d.masters.quietProxy.Load() {
		endTurn()
	}
	silence := time.AfterFunc(quietProxyTime, endTurn)
	var asked atomic.Bool
	questions := d.proxyQuestions(h, func(question string) ([]byte, error) {
		asked.Store(true)
		silence.Stop()
		return prompt(question)
	})
	return startProxy(h.proxyCommand, questions, sync.OnceFunc(func() {
		d.masters.quietProxy.Store(!asked.Load())
		endTurn()
	}))
}

// proxyQuestions keeps the ssh of several ProxyCommands from asking on the terminal at once. With nil they do.
func (d *Dialer) proxyQuestions(h hop, prompt Prompt) *openssh.Questions {
	questions, err := openssh.NewQuestions()
	if err != nil {
		d.opts.Log.Debug("ProxyCommand asks on the terminal", "reason", err)
		return nil
	}
	go func() {
		defer questions.Close()
		for q := range questions.Asked {
			if q.Notice {
				d.opts.Log.Warn(h.name + ": " + q.Text)
				continue
			}
			answer, err := prompt(q.Text)
			if err != nil {
				return
			}
			questions.Answer(answer)
		}
	}()
	return questions
}

// startProxy runs a command in the user's shell, as ssh does. An interrupt at the
// terminal does not end it, because muster needs the connection to finish its work.
func startProxy(command string, questions *openssh.Questions, settled func()) (_ net.Conn, err error) {
	shell := os.Getenv("SHELL")
	if shell == "" {
		shell = "/bin/sh"
	}
	p := &proxyConn{command: command, questions: questions, settled: settled, ended: make(chan struct{}), stderr: output{begun: true}}
	p.cmd = exec.Command("/bin/sh", "-c", `trap "" INT; exec "$0" -c "$1"`, shell, "exec "+command)
	if questions != nil {
		p.cmd.Env = questions.Environ()
		defer func() {
			if err != nil {
				questions.Close()
			}
		}()
	}
	p.cmd.Stderr = &p.stderr
	p.cmd.WaitDelay = time.Second
	stdin, err := p.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.Writer, p.Reader, p.pipes = stdin, stdout, []io.Closer{stdin, stdout}
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start ProxyCommand: %w", err)
	}
	return p, nil
}

// Close ends the command.
func (p *proxyConn) Close() error {
	p.once.Do(func() {
		if p.questions != nil {
			p.questions.Close()
		}
		for _, pipe := range p.pipes {
			_ = pipe.Close() // the command may have ended
		}
		_ = p.cmd.Process.Signal(syscall.SIGHUP) // as above
		go func() {
			_ = p.cmd.Wait() // its status is of no use any more
			close(p.ended)
		}()
		select {
		case <-p.ended:
		case <-time.After(2 * time.Second):
			_ = p.cmd.Process.Kill() // it ignores the signal
			<-p.ended
		}
	})
	return nil
}

// explain adds what the command printed to the error of a closed connection.
func (p *proxyConn) explain(err error) error {
	said := strings.ReplaceAll(lastLines(p.stderr.String(), 2), "\n", "; ")
	if said == "" && !errors.Is(err, io.EOF) {
		return err
	}
	return hint.Add(fmt.Errorf("ProxyCommand %s: %w: %s", shellword.Quote(p.command), err, said),
		"run it in a shell, or correct ProxyCommand in the SSH configuration")
}

// proxyAddr is the address of a connection through a command.
type proxyAddr string

func (proxyAddr) Network() string  { return "proxy" }
func (a proxyAddr) String() string { return string(a) }

func (p *proxyConn) LocalAddr() net.Addr              { return proxyAddr("muster") }
func (p *proxyConn) RemoteAddr() net.Addr             { return proxyAddr(p.command) }
func (p *proxyConn) SetDeadline(time.Time) error      { return os.ErrNoDeadline }
func (p *proxyConn) SetReadDeadline(time.Time) error  { return os.ErrNoDeadline }
func (p *proxyConn) SetWriteDeadline(time.Time) error { return os.ErrNoDeadline }
