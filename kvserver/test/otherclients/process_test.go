//go:build clients

package otherclients

import (
	"bytes"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// process is a program in the background, which ends with the test.
type process struct {
	command *exec.Cmd
	exited  chan struct{}
}

// startProcess appends the output to a log, which a failed test shows.
func startProcess(t *testing.T, logPath string, command *exec.Cmd) *process {
	t.Helper()
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	check(t, err)
	command.Stdout, command.Stderr = log, log
	if command.SysProcAttr == nil {
		command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	}
	check(t, command.Start())
	p := &process{command: command, exited: make(chan struct{})}
	go func() { _ = command.Wait(); _ = log.Close(); close(p.exited) }()
	t.Cleanup(func() {
		p.kill()
		if t.Failed() {
			t.Logf("last lines of %s:\n%s", logPath, tail(logPath, 40))
		}
	})
	return p
}

func (p *process) kill() {
	_ = p.command.Process.Kill()
	<-p.exited
}

func tail(path string, lines int) []byte {
	text, err := os.ReadFile(path)
	if err != nil {
		return []byte(err.Error())
	}
	all := bytes.Split(bytes.TrimSpace(text), []byte("\n"))
	return bytes.Join(all[max(0, len(all)-lines):], []byte("\n"))
}
