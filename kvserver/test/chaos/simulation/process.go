package simulation

import (
	"context"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// wakeUp is the longest time that a goroutine of a resumed process waits for its turn.
const wakeUp = 5 * time.Millisecond

// process stands for that of a member. Goroutines can be neither stopped nor killed, so that takes
// effect at their next use of a socket, a file or the log.
type process struct {
	name       string
	terminated context.Context
	terminate  context.CancelFunc
	killed     context.Context
	kill       context.CancelFunc
	resumed    atomic.Pointer[chan struct{}] // nil unless it is stopped
	held       sync.Map                      // has each io.Closer that the kernel would close
}

func newProcess(name string) *process {
	p := &process{name: name}
	p.killed, p.kill = context.WithCancel(context.Background())
	p.terminated, p.terminate = context.WithCancel(p.killed)
	return p
}

// Signal implements cluster.Process.
func (p *process) Signal(signal os.Signal) error {
	switch signal {
	case syscall.SIGKILL:
		p.kill()
	case syscall.SIGTERM:
		p.terminate()
	case syscall.SIGSTOP:
		p.resumed.CompareAndSwap(nil, new(make(chan struct{})))
	case syscall.SIGCONT:
		if resumed := p.resumed.Swap(nil); resumed != nil {
			close(*resumed)
		}
		for held := range p.held.Range {
			if s, ok := held.(*socket); ok {
				s.resume()
			}
		}
	default:
		return syscall.EINVAL
	}
	return nil
}

func (p *process) halted() bool { return p.resumed.Load() != nil || p.killed.Err() != nil }

// proceed waits while the process is stopped, and for ever once it is killed.
func (p *process) proceed() {
	if !p.survives() {
		select {}
	}
}

// survives waits while the process is stopped, and reports whether it has not been killed.
func (p *process) survives() bool {
	if resumed := p.resumed.Load(); resumed != nil {
		select {
		case <-*resumed:
			<-time.After(rand.N(wakeUp))
		case <-p.killed.Done():
		}
	}
	return p.killed.Err() == nil
}

// reap returns when the process has been killed, and holds nothing that its successor needs.
func (p *process) reap() {
	<-p.killed.Done()
	<-time.After(time.Microsecond) // the clock moves only when the running system calls have returned
	for held := range p.held.Range {
		_ = held.(io.Closer).Close()
	}
}

// output is the log of a process.
type output struct {
	process *process
	file    io.Writer
}

func (o output) Write(line []byte) (int, error) {
	if !o.process.survives() {
		return len(line), nil
	}
	return o.file.Write(line)
}
