// Package processes builds musterd and etcd for tests, and runs clusters of them on loopback.
package processes

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/kvserver/test/support/loopback"
)

// Member is one server and its place on this machine.
type Member struct {
	Name, Dir, Log     string
	ClientURL, PeerURL string
	// Joins is the --initial-cluster of a member that was added, empty for an initial member.
	Joins string
	// Process is that of the last start.
	*Process
}

// Endpoint returns host and port for clients.
func (m *Member) Endpoint() string {
	_, endpoint, _ := strings.Cut(m.ClientURL, "://")
	return endpoint
}

// Cluster is members that run one program with the same flags.
type Cluster struct {
	// Binary is the program of the next start.
	Binary  string
	Members []*Member

	t       testing.TB
	flags   []string
	initial string
}

// StartCluster starts n members, and does not wait for them. With the flag --cert-file their
// clients use TLS.
func StartCluster(t testing.TB, binary string, n int, flags ...string) *Cluster {
	t.Helper()
	c := &Cluster{Binary: binary, t: t, flags: flags}
	var initial []string
	for i := range n {
		m := c.NewMember(fmt.Sprint("m", i))
		c.Members, initial = append(c.Members, m), append(initial, m.Name+"="+m.PeerURL)
	}
	c.initial = strings.Join(initial, ",")
	for _, m := range c.Members {
		c.Start(m)
	}
	return c
}

// NewMember reserves a directory and addresses. The member is not in Members.
func (c *Cluster) NewMember(name string) *Member {
	c.t.Helper()
	scheme, dir := "http://", filepath.Join(c.t.TempDir(), name)
	if slices.Contains(c.flags, "--cert-file") {
		scheme = "https://"
	}
	return &Member{Name: name, Dir: dir, Log: dir + ".log", ClientURL: scheme + loopback.Address(c.t), PeerURL: "http://" + loopback.Address(c.t)}
}

// Start starts a member that does not run.
func (c *Cluster) Start(m *Member) {
	c.t.Helper()
	initial, state := c.initial, "new"
	if m.Joins != "" {
		initial, state = m.Joins, "existing"
	}
	m.Process = Start(c.t, m.Log, exec.Command(c.Binary, append([]string{
		"--name", m.Name, "--data-dir", m.Dir,
		"--listen-client-urls", m.ClientURL, "--advertise-client-urls", m.ClientURL,
		"--listen-peer-urls", m.PeerURL, "--initial-advertise-peer-urls", m.PeerURL,
		"--initial-cluster", initial, "--initial-cluster-state", state,
	}, c.flags...)...))
}

// Signal fails the test if the member does not run.
func (c *Cluster) Signal(m *Member, signal os.Signal) {
	c.t.Helper()
	if err := m.Command.Process.Signal(signal); err != nil {
		c.t.Fatalf("signal %v to %s: %v", signal, m.Name, err)
	}
}

// Kill ends a member that must be running, and waits for that.
func (c *Cluster) Kill(m *Member) {
	c.t.Helper()
	c.Signal(m, os.Kill)
	<-m.Exited
}

// MustRun fails the test if a member has exited.
func (c *Cluster) MustRun() {
	c.t.Helper()
	for _, m := range c.Members {
		select {
		case <-m.Exited:
			c.t.Fatalf("%s exited by itself: %v", m.Name, m.Command.ProcessState)
		default:
		}
	}
}
