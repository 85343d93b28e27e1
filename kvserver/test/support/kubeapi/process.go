package kubeapi

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// Process is a kube-apiserver on this machine. It is killed when the test ends.
type Process struct {
	// Address is HOST:PORT. Dir is the working directory, with the keys, kubeconfig and serving/apiserver.crt.
	Address, Dir string
	// Log is the file with the output of all starts.
	Log string

	program string
	command *exec.Cmd
	ended   chan struct{}
}

// New prepares the kube-apiserver in a directory of programs. A failed test shows the end of its log.
func New(t testing.TB, programs, dir, address string) *Process {
	t.Helper()
	p := &Process{Address: address, Dir: dir, Log: filepath.Join(dir, "apiserver.log"), program: filepath.Join(programs, "kube-apiserver")}
	WriteKeys(t, dir)
	check(t, os.WriteFile(filepath.Join(dir, "kubeconfig"), []byte(Kubeconfig(address)), 0o600))
	t.Cleanup(func() {
		p.Stop(os.Kill)
		if text, err := os.ReadFile(p.Log); err == nil && t.Failed() {
			t.Logf("the end of %s:\n%s", p.Log, text[max(0, len(text)-4000):])
		}
	})
	return p
}

// Start waits until the kube-apiserver is ready, and returns how long that took. The last value of a flag counts.
func (p *Process) Start(t testing.TB, flags ...string) time.Duration {
	t.Helper()
	const patience, precision = 4 * time.Minute, 10 * time.Millisecond
	host, port, err := net.SplitHostPort(p.Address)
	check(t, err)
	log, err := os.OpenFile(p.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	check(t, err)
	defer log.Close()
	own := append(Flags(p.Dir), "--bind-address="+host, "--secure-port="+port, "--cert-dir=serving")
	command, ended := exec.Command(p.program, append(own, flags...)...), make(chan struct{})
	command.Dir, command.Stdout, command.Stderr, command.SysProcAttr = p.Dir, log, log, endWithParent()
	began := time.Now()
	check(t, command.Start())
	p.command, p.ended = command, ended
	go func() { _ = command.Wait(); close(ended) }()

	client := Client(5 * time.Second)
	defer client.CloseIdleConnections()
	for err := Ready(client, p.Address); err != nil; err = Ready(client, p.Address) {
		if time.Since(began) > patience {
			t.Fatalf("the kube-apiserver is not ready after %v: %v", patience, err)
		}
		select {
		case <-ended:
			t.Fatalf("the kube-apiserver has ended with %v", command.ProcessState)
		case <-time.After(precision):
		}
	}
	return time.Since(began)
}

// Stop sends a signal if the kube-apiserver runs, and kills it after a minute.
func (p *Process) Stop(signal os.Signal) {
	if p.command == nil {
		return
	}
	_ = p.command.Process.Signal(signal)
	select {
	case <-p.ended:
	case <-time.After(time.Minute):
		_ = p.command.Process.Kill()
		<-p.ended
	}
}
