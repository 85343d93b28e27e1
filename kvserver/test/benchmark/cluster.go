package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"
)

// startTimeout allows for the restore of a large store.
const startTimeout = 30 * time.Minute

type member struct {
	name, dir          string
	enter              []string // begins the command line
	flags              []string // end the command line
	clientURL, peerURL string
	relayedURL         string // where it listens if a relay has peerURL
	process            *exec.Cmd
	exited             chan struct{}
}

// cluster is some members of one kind on loopback.
type cluster struct {
	kind    kind
	members []*member
	initial string
	relays  []net.Listener
}

// startCluster founds a cluster in an empty directory and waits until every
// member answers a linearizable read.
func startCluster(ctx context.Context, dir string, kind kind, size int) (*cluster, error) {
	places := make([]place, size)
	for i := range places {
		places[i].address = loopback
	}
	c, err := newCluster(dir, kind, places)
	if err != nil {
		return nil, err
	}
	if err := c.startRelays(); err != nil {
		return nil, errors.Join(err, c.stop())
	}
	if err := c.start(ctx); err != nil {
		return nil, errors.Join(err, c.stop())
	}
	return c, nil
}

const loopback = "127.0.0.1"

// newCluster prepares a member for each place.
func newCluster(dir string, kind kind, places []place) (*cluster, error) {
	c := &cluster{kind: kind}
	var initial []string
	for i, at := range places {
		name := fmt.Sprintf("%s-%d", kind.name, i)
		m := &member{name: name, dir: filepath.Join(dir, name), enter: at.enter}
		if err := os.RemoveAll(m.dir); err != nil {
			return nil, err
		}
		for _, url := range []*string{&m.clientURL, &m.peerURL} {
			port, err := freePort()
			if err != nil {
				return nil, err
			}
			*url = fmt.Sprintf("https://%s:%d", at.address, port)
		}
		c.members = append(c.members, m)
		initial = append(initial, name+"="+m.peerURL)
	}
	c.initial = strings.Join(initial, ",")
	return c, nil
}

// freePort is below the ephemeral range, so that no outgoing connection takes it.
func freePort() (int, error) {
	for range 100 {
		port := 10000 + rand.IntN(20000)
		listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err == nil {
			return port, listener.Close()
		}
	}
	return 0, errors.New("no free port between 10000 and 30000")
}

// start runs all members at once and waits for a linearizable read from each.
func (c *cluster) start(ctx context.Context) error {
	for _, m := range c.members {
		if err := c.run(m); err != nil {
			return err
		}
	}
	for _, m := range c.members {
		if err := m.await(ctx); err != nil {
			return fmt.Errorf("%s does not answer: %w; see its log, %s.log", m.name, err, m.dir)
		}
	}
	return nil
}

// run starts one member.
func (c *cluster) run(m *member) error {
	log, err := os.OpenFile(m.dir+".log", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	command := append(slices.Concat(m.enter, c.kind.under), c.kind.binary, "--name", m.name, "--data-dir", m.dir,
		"--listen-client-urls", m.clientURL, "--advertise-client-urls", m.clientURL,
		"--listen-peer-urls", cmp.Or(m.relayedURL, m.peerURL), "--initial-advertise-peer-urls", m.peerURL,
		"--initial-cluster", c.initial, "--initial-cluster-token", c.kind.name,
		"--log-level", "warn", "--quota-backend-bytes", strconv.Itoa(c.kind.quota))
	process := exec.Command(command[0], slices.Concat(command[1:], c.kind.flags, m.flags)...)
	process.Env = append(os.Environ(), "MUSTERD_HAND_OVER_WHEN_SLOW=true", "MUSTERD_REDIRECT_WHEN_SLOW=true", "MUSTERD_COMPARE_MEMBERS=true")
	process.Stdout, process.Stderr = log, log
	process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := process.Start(); err != nil {
		return err
	}
	exited := make(chan struct{})
	m.process, m.exited = process, exited
	go func() { _ = process.Wait(); _ = log.Close(); close(exited) }()
	return nil
}

// await returns when the member has answered a linearizable read, and has caught up.
func (m *member) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	address := strings.TrimPrefix(m.clientURL, "https://")
	for ctx.Err() == nil { // a client's own back-off would hide how fast the member is back
		if connection, err := net.Dial("tcp", address); err == nil {
			_ = connection.Close()
			break
		}
		select {
		case <-m.exited:
			return errMemberDied
		case <-time.After(5 * time.Millisecond):
		}
	}
	client, err := connect(m.clientURL)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	for !isCurrent(ctx, client) {
		select {
		case <-m.exited:
			return errMemberDied
		case <-ctx.Done():
			return fmt.Errorf("%s has not caught up: %w", m.name, ctx.Err())
		case <-time.After(5 * time.Millisecond):
		}
	}
	return nil
}

// isCurrent reports whether the store of a member is less than a second behind. A read does not
// show that, because musterd relays it to another member until then.
func isCurrent(ctx context.Context, client *clientv3.Client) bool {
	read, err := client.Get(ctx, "none")
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for {
		own, err := pb.NewMaintenanceClient(client.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
		if err == nil && own.Header.Revision >= read.Header.Revision {
			return true
		}
		if wait(ctx, 100*time.Millisecond) != nil {
			return false
		}
	}
}

func (c *cluster) endpoints() []string {
	var endpoints []string
	for _, m := range c.members {
		endpoints = append(endpoints, strings.TrimPrefix(m.clientURL, "https://"))
	}
	return endpoints
}

func (c *cluster) signal(signal os.Signal) error {
	var errs []error
	for _, m := range c.members {
		if m.process != nil && m.process.Process != nil {
			if err := m.process.Process.Signal(signal); !errors.Is(err, os.ErrProcessDone) { // a removed member ends by itself
				errs = append(errs, err)
			}
		}
	}
	for _, m := range c.members {
		if m.exited != nil {
			<-m.exited
		}
	}
	return errors.Join(errs...)
}

// stop ends every member and removes its data.
func (c *cluster) stop() error {
	errs := []error{c.signal(syscall.SIGKILL)}
	for _, listener := range c.relays {
		errs = append(errs, listener.Close())
	}
	c.relays = nil
	for _, m := range c.members {
		errs = append(errs, os.RemoveAll(m.dir))
	}
	return errors.Join(errs...)
}

// cpu is the processor time of all members since they started.
func (c *cluster) cpu() (time.Duration, error) {
	var sum time.Duration
	for _, m := range c.members {
		var used unix.Timespec
		clock := int32(^m.process.Process.Pid<<3 | 2) // as clock_getcpuclockid makes it
		if err := unix.ClockGettime(clock, &used); err != nil {
			return 0, fmt.Errorf("%w: %w", errMemberDied, err)
		}
		sum += time.Duration(used.Nano())
	}
	return sum, nil
}

// calmDown returns when the members have done what the last load left for later, so that it does not slow down the
// other server.
func (c *cluster) calmDown(ctx context.Context) error {
	return c.awaitLoadBelow(ctx, 150*time.Millisecond, 20*time.Millisecond)
}

func (c *cluster) awaitLoadBelow(ctx context.Context, interval, idle time.Duration) error {
	const patience = 10 * time.Second
	for begun := time.Now(); time.Since(begun) < patience; {
		before, err := c.cpu()
		if err != nil {
			return err
		}
		if err := wait(ctx, interval); err != nil {
			return err
		}
		after, err := c.cpu()
		if err != nil || after-before <= idle {
			return err
		}
	}
	return nil
}

// inTurn runs a load when the other server has had its turn, and returns the processor time of the members.
func (c *cluster) inTurn(ctx context.Context, pass, load func() error) (time.Duration, error) {
	if err := c.calmDown(ctx); err != nil {
		return 0, err
	}
	if err := pass(); err != nil {
		return 0, err
	}
	before, err := c.cpu()
	if err != nil {
		return 0, err
	}
	if err := load(); err != nil {
		return 0, err
	}
	after, err := c.cpu()
	return after - before, err
}

// memory is the resident memory of all members in bytes.
func (c *cluster) memory() (float64, error) {
	kib, err := c.sum("status", "VmRSS: %f kB")
	return kib * 1024, err
}

// peakMemory is the sum of the highest resident memory that each member has had, in bytes.
func (c *cluster) peakMemory() (float64, error) {
	kib, err := c.sum("status", "VmHWM: %f kB")
	return kib * 1024, err
}

// written is the number of bytes that all members have written to disk.
func (c *cluster) written() (float64, error) { return c.sum("io", "write_bytes: %f") }

// sum adds up a number in a file below /proc/PID of each member.
func (c *cluster) sum(file, format string) (sum float64, err error) {
	for _, m := range c.members {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", m.process.Process.Pid, file))
		if err != nil {
			return 0, fmt.Errorf("%w: %w", errMemberDied, err)
		}
		for line := range strings.Lines(string(text)) {
			var n float64
			if _, err := fmt.Sscanf(line, format, &n); err == nil {
				sum += n
			}
		}
	}
	return sum, nil
}

// disk is the size of all members' data directories in bytes.
func (c *cluster) disk() (float64, error) {
	var sum float64
	for _, m := range c.members {
		err := filepath.WalkDir(m.dir, func(_ string, entry os.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return ignoreMissing(err)
			}
			info, err := entry.Info()
			if err == nil {
				sum += float64(info.Sys().(*syscall.Stat_t).Blocks) * 512
			}
			return ignoreMissing(err)
		})
		if err != nil {
			return 0, err
		}
	}
	return sum, nil
}

func ignoreMissing(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil // compacted away meanwhile
	}
	return err
}
