//go:build clients

package otherclients

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A Python program with Debian's python3-etcd3.
func TestPythonEtcd3(t *testing.T) {
	compare(t, func(t *testing.T, c *cluster) string {
		return c.talk(t, exec.Command("/usr/bin/python3", "testdata/library.py"))
	})
}

// A Node.js program with the npm package etcd3.
func TestNodeEtcd3(t *testing.T) {
	compare(t, func(t *testing.T, c *cluster) string {
		program := exec.Command("node", "testdata/library.js")
		program.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(installed(), "node_modules"))
		return c.talk(t, program)
	})
}

// talk runs a program with the CA's file and the endpoints as arguments, and returns what
// it prints. A line such as "! kill 0" asks for something to happen to a member. The
// program waits for a line as the answer.
func (c *cluster) talk(t *testing.T, program *exec.Cmd) string {
	t.Helper()
	program.Args = append(append(program.Args, c.tls.TrustedCAFile), c.endpoints()...)
	program.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var complaints strings.Builder
	program.Stderr = &complaints
	input, err := program.StdinPipe()
	check(t, err)
	output, err := program.StdoutPipe()
	check(t, err)
	check(t, program.Start())
	late := time.AfterFunc(3*patience, func() { _ = program.Process.Kill() })
	defer late.Stop()
	var shown strings.Builder
	for lines := bufio.NewScanner(output); lines.Scan(); {
		fmt.Fprintln(&shown, lines.Text())
		request, asked := strings.CutPrefix(lines.Text(), "! ")
		if !asked {
			continue
		}
		c.fulfil(t, request)
		_, err := io.WriteString(input, "done\n")
		check(t, err)
	}
	if err := program.Wait(); err != nil {
		t.Fatalf("%v after\n%s\n%s", err, shown.String(), complaints.String())
	}
	return shown.String()
}

func (c *cluster) fulfil(t *testing.T, request string) {
	t.Helper()
	var action string
	var number int
	if _, err := fmt.Sscan(request, &action, &number); err != nil {
		t.Fatalf("%q: %v", request, err)
	}
	switch m := c.Members[number]; action {
	case "kill":
		m.Kill()
	case "start":
		c.Start(m)
		c.await(t, m)
	default:
		t.Fatalf("no such request: %q", request)
	}
}
