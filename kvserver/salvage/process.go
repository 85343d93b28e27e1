package salvage

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// etcdPatience is how long etcd may take to apply its log.
const etcdPatience = 10 * time.Minute

// etcd 3.4 accepts only sockets whose names have the form HOST:PORT. They are in its working directory.
const clientSocket, peerSocket = "client:0", "peer:0"

// runEtcd starts etcd on dir so that it applies its log up to the index last. No client can connect: its sockets
// are in a directory that only this user can enter.
func (o Options) runEtcd(ctx context.Context, dir string, last uint64) error {
	sockets, err := os.MkdirTemp("", "salvage-") // the path of a socket must be short
	if err != nil {
		return err
	}
	defer os.RemoveAll(sockets) //nolint:errcheck // it is in the directory for temporary files
	ctx, cancel := context.WithTimeout(ctx, etcdPatience)
	defer cancel()
	etcd, err := o.etcdCommand(ctx, dir)
	if err != nil {
		return fmt.Errorf("start etcd: %w", err)
	}
	output := &tail{}
	etcd.Dir, etcd.Stdout, etcd.Stderr = sockets, output, output
	runtime.LockOSThread() // the kernel kills etcd when the thread ends that has started it
	defer runtime.UnlockOSThread()
	if err := etcd.Start(); err != nil {
		return fmt.Errorf("start etcd: %w", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- etcd.Wait() }()
	// The first entry of the new leader follows the whole log.
	for appliedIndex(ctx, filepath.Join(sockets, clientSocket)) <= last {
		select {
		case err := <-ended:
			return fmt.Errorf("etcd cannot apply its log: %w: %s", err, output)
		case <-time.After(pollInterval):
		}
	}
	if err := etcd.Process.Signal(syscall.SIGTERM); err != nil {
		return fmt.Errorf("stop etcd: %w", err)
	}
	// An etcd that panics, or that the kernel kills for its memory, may not have written its database.
	if err := <-ended; err != nil && !isBySIGTERM(err) {
		return fmt.Errorf("etcd has ended before it had written its database: %w: %s", cmp.Or(ctx.Err(), err), output)
	}
	return ctx.Err()
}

// isBySIGTERM reports the orderly end of etcd, which sends itself the signal again when it has stopped.
func isBySIGTERM(err error) bool {
	var exit *exec.ExitError
	if !errors.As(err, &exit) {
		return false
	}
	status, known := exit.Sys().(syscall.WaitStatus)
	return known && status.Signal() == syscall.SIGTERM
}

// etcdCommand has absolute paths, because etcd runs in another directory.
func (o Options) etcdCommand(ctx context.Context, dir string) (*exec.Cmd, error) {
	program, err := exec.LookPath(o.Etcd)
	if err != nil {
		return nil, err
	}
	program, err1 := filepath.Abs(program)
	dir, err2 := filepath.Abs(dir)
	etcd := exec.CommandContext(ctx, program, "--data-dir", dir, "--force-new-cluster",
		"--listen-client-urls", "unix://"+clientSocket, "--advertise-client-urls", "http://127.0.0.1:2379",
		"--listen-peer-urls", "unix://"+peerSocket)
	etcd.Env, etcd.SysProcAttr = []string{}, endsWithParent()
	return etcd, errors.Join(err1, err2)
}

// appliedIndex returns 0 until the etcd at a socket answers. It reads the metrics, because /health fails while
// the data has an alarm, and the status needs a user if authentication is on.
func appliedIndex(ctx context.Context, socket string) uint64 {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://etcd/metrics", nil)
	if err != nil {
		return 0
	}
	answer, err := client.Do(request)
	if err != nil {
		return 0
	}
	defer answer.Body.Close()
	for lines := bufio.NewScanner(answer.Body); lines.Scan(); {
		if text, found := strings.CutPrefix(lines.Text(), "etcd_server_proposals_applied_total "); found {
			index, _ := strconv.ParseFloat(text, 64) // 0 for anything else
			return uint64(index)
		}
	}
	return 0
}

// tailBytes of the output of a process are kept.
const tailBytes = 4 << 10

// tail is a writer that keeps the end of what it gets.
type tail struct {
	mu   sync.Mutex
	text []byte
}

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p...)
	if len(t.text) > tailBytes {
		t.text = append([]byte{}, t.text[len(t.text)-tailBytes:]...)
	}
	return len(p), nil
}

// String returns the last line.
func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := strings.TrimSpace(string(t.text))
	return text[strings.LastIndexByte(text, '\n')+1:]
}
