package processes

import (
	"bytes"
	"os"
	"os/exec"
	"testing"
)

// Process is a program in the background, which ends with the test.
type Process struct {
	Command *exec.Cmd
	// Exited is closed when the program has ended.
	Exited chan struct{}
}

// Start appends the output of a program to a log. A failed test shows the end of the log.
func Start(t testing.TB, logPath string, command *exec.Cmd) *Process {
	t.Helper()
	if _, err := os.Stat(logPath); err != nil { // once for all restarts
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("last lines of %s:\n%s", logPath, tail(logPath, 40))
			}
		})
	}
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	command.Stdout, command.Stderr = log, log
	if command.SysProcAttr == nil {
		command.SysProcAttr = endWithParent()
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	p := &Process{Command: command, Exited: make(chan struct{})}
	go func() { _ = command.Wait(); close(p.Exited) }()
	t.Cleanup(p.Kill)
	return p
}

// Kill ends the program, if it still runs, and waits for that.
func (p *Process) Kill() {
	_ = p.Command.Process.Kill()
	<-p.Exited
}

func tail(path string, lines int) []byte {
	text, err := os.ReadFile(path)
	if err != nil {
		return []byte(err.Error())
	}
	all := bytes.Split(bytes.TrimSpace(text), []byte("\n"))
	return bytes.Join(all[max(0, len(all)-lines):], []byte("\n"))
}
