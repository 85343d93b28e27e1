package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"muster/kvserver/test/chaos/clock"
	"muster/kvserver/test/chaos/disk"
)

// restartPause is how long a member that has ended by itself is left alone
// before it is started again, as systemd does.
const restartPause = 200 * time.Millisecond

// errNotWanted is returned when a member was stopped before it was started.
var errNotWanted = errors.New("the member must not run")

// Member is one musterd process and its place on this machine.
type Member struct {
	Name    string
	Address string // where clients reach it
	// Disk is what its data is on, nil for the machine's own.
	Disk *disk.Disk

	cluster    *Cluster
	dir        string
	listens    string // for the other members, behind the network
	peerURL    string // that they know
	initial    string
	joins      bool
	compresses bool // its log

	mu      sync.Mutex
	binary  string
	flags   []string
	process Process
	exited  chan struct{} // of the process
	wanted  bool          // to run
	asked   bool          // to end, since it was launched
	refused bool          // by the others: it has lost its data or its place
	wake    chan struct{}
	ended   bool
}

func (m *Member) arguments() []string {
	state := "new"
	if m.joins {
		state = "existing"
	}
	clients, peers := m.cluster.scheme+"://"+m.Address, m.cluster.scheme+"://"+m.listens
	return append([]string{
		"--name", m.Name, "--data-dir", m.DataDir(),
		"--listen-client-urls", clients, "--advertise-client-urls", clients,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", m.peerURL,
		"--initial-cluster", m.initial, "--initial-cluster-state", state, "--initial-cluster-token", m.cluster.options.Token,
		"--compact-hash-check-time", m.cluster.Pace(500 * time.Millisecond).String(), // members compare their keys during every fault
	}, m.flags...)
}

// DataDir is what the member is given as its data directory.
func (m *Member) DataDir() string { return filepath.Join(m.dir, "data") }

// storedDir has the files of DataDir, without the way through Disk.
func (m *Member) storedDir() string {
	if m.Disk != nil {
		return m.Disk.Backing()
	}
	return m.DataDir()
}

// SnapshotIndex is the raft index of the member's last snapshot.
func (m *Member) SnapshotIndex() (uint64, error) {
	var record struct{ Index uint64 }
	data, err := os.ReadFile(filepath.Join(m.storedDir(), "snapshots", "snapshot.json"))
	if err == nil {
		err = json.Unmarshal(data, &record)
	}
	return record.Index, err
}

// StoreBytes is the size of the files of the member's store.
func (m *Member) StoreBytes() (size int64, _ error) {
	err := filepath.Walk(filepath.Join(m.storedDir(), "kv"), func(_ string, file os.FileInfo, err error) error {
		if err == nil {
			size += file.Size()
		}
		return err
	})
	return size, err
}

// LogFile is what the member has printed.
func (m *Member) LogFile() string { return m.dir + ".log" }

// supervise starts the member when it is wanted and does not run, until it is
// retired.
func (m *Member) supervise() {
	for {
		m.mu.Lock()
		wanted, ended := m.wanted, m.ended
		m.mu.Unlock()
		if ended {
			return
		}
		if !wanted {
			<-m.wake
			continue
		}
		launched := time.Now()
		exited, err := m.launch()
		switch {
		case errors.Is(err, errNotWanted):
			continue
		case err != nil:
			m.cluster.options.Notify(m.Name, "cannot start: "+err.Error())
		default:
			<-exited
		}
		m.mu.Lock()
		asked, refused := m.asked, m.refused
		m.mu.Unlock()
		if !asked {
			unexplained := err == nil && !refused && (m.Disk == nil || !m.Disk.RefusedSince(launched))
			m.cluster.options.Exited(m.Name, m.lastWords(), unexplained)
			select {
			case <-time.After(restartPause):
			case <-m.wake:
			}
		}
	}
}

func (m *Member) launch() (exited chan struct{}, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.wanted {
		return nil, errNotWanted
	}
	log, err := os.OpenFile(m.LogFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	if m.cluster.Simulated() {
		return m.launchSimulated(log)
	}
	process := exec.Command(m.binary, m.arguments()...)
	process.Env = append(os.Environ(), "MUSTERD_AUTO_DISARM_NOSPACE=true", "MUSTERD_HAND_OVER_WHEN_SLOW=true", "MUSTERD_REDIRECT_WHEN_SLOW=true", "MUSTERD_COMPARE_MEMBERS=true")
	if m.compresses {
		process.Env = append(process.Env, "ETCD_COMPRESS_RAFT_LOG=true")
	}
	process.Stdout, process.Stderr = log, log
	process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := process.Start(); err != nil {
		return nil, errors.Join(err, log.Close())
	}
	exited = make(chan struct{})
	m.process, m.exited, m.asked = process.Process, exited, false
	go func() {
		_ = process.Wait() // how it ended is in its log
		_ = log.Close()
		close(exited)
	}()
	return exited, nil
}

func (m *Member) lastWords() string {
	log, err := os.ReadFile(m.LogFile())
	if err != nil {
		return err.Error()
	}
	lines := bytes.Split(bytes.TrimSpace(log), []byte("\n"))
	for i := len(lines) - 1; i >= max(0, len(lines)-50); i-- {
		if bytes.HasPrefix(lines[i], []byte("error:")) || bytes.HasPrefix(lines[i], []byte("panic:")) {
			return string(lines[i])
		}
	}
	return string(lines[len(lines)-1])
}

func (m *Member) pid() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if process, ok := m.process.(*os.Process); ok {
		return process.Pid
	}
	return 0
}

// want says whether the member is to run and returns what runs now.
func (m *Member) want(run bool) (process Process, exited chan struct{}) {
	m.mu.Lock()
	m.wanted = run
	m.asked = m.asked || !run
	process, exited = m.process, m.exited
	m.mu.Unlock()
	select {
	case m.wake <- struct{}{}:
	default:
	}
	return process, exited
}

// Start has the member run, and run again whenever it ends by itself.
func (m *Member) Start() { m.want(true) }

// Kill ends the process at once. It stays down until Start.
func (m *Member) Kill() { m.end(context.Background(), syscall.SIGKILL) }

// Stop ends the process as systemd does: it is killed when ctx ends. The result is false then.
func (m *Member) Stop(ctx context.Context) bool { return m.end(ctx, syscall.SIGTERM) }

func (m *Member) end(ctx context.Context, signal syscall.Signal) bool {
	process, exited := m.want(false)
	if process == nil {
		return true
	}
	_ = process.Signal(signal) // it may have ended
	spare := context.AfterFunc(ctx, func() { _ = process.Signal(syscall.SIGKILL) })
	<-exited
	return spare()
}

// Pause stops the process with SIGSTOP; Resume lets it go on.
func (m *Member) Pause() { m.signal(syscall.SIGSTOP) }

// Resume lets a paused process go on.
func (m *Member) Resume() { m.signal(syscall.SIGCONT) }

func (m *Member) signal(signal syscall.Signal) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.process != nil {
		_ = m.process.Signal(signal) // it may have ended
	}
}

// StepClock moves the member's wall clock, 0 sets it right.
func (m *Member) StepClock(offset time.Duration) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	process, ok := m.process.(*os.Process)
	if !ok {
		return nil
	}
	select {
	case <-m.exited:
		return nil
	default:
		return clock.Step(process.Pid, offset)
	}
}

// Use changes the program, from the next start on.
func (m *Member) Use(binary string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.binary = binary
}

// retire ends the member for good. Its data stays.
func (m *Member) retire() error {
	m.mu.Lock()
	m.ended = true
	m.mu.Unlock()
	m.Kill()
	if m.Disk == nil {
		return nil
	}
	return m.Disk.Close()
}

// Wipe removes all data of a member that does not run. It has no place in the
// cluster until Replace gives it one.
func (m *Member) Wipe() error {
	m.mu.Lock()
	m.refused = true
	m.mu.Unlock()
	if m.Disk != nil {
		return m.Disk.Wipe()
	}
	return errors.Join(os.RemoveAll(m.DataDir()), os.MkdirAll(m.DataDir(), 0o700))
}

func (m *Member) diskCopy() string { return m.DataDir() + ".copy" }

// CopyDisk saves the data of a member that does not run, for SetDiskBack.
func (m *Member) CopyDisk() error {
	if err := os.RemoveAll(m.diskCopy()); err != nil {
		return err
	}
	// The files of the raft log are allocated in advance, and mostly empty.
	if output, err := exec.Command("cp", "-a", "--sparse=always", m.storedDir(), m.diskCopy()).CombinedOutput(); err != nil {
		return fmt.Errorf("copy the data of %s: %w: %s", m.Name, err, output)
	}
	return nil
}

// SetDiskBack gives a member that does not run the data that CopyDisk has saved.
func (m *Member) SetDiskBack() error {
	if m.Disk != nil {
		return m.Disk.Replace(m.diskCopy())
	}
	return errors.Join(os.RemoveAll(m.DataDir()), os.Rename(m.diskCopy(), m.DataDir()))
}

func joined(members []*Member) string {
	var initial []string
	for _, m := range members {
		initial = append(initial, m.Name+"="+m.peerURL)
	}
	return strings.Join(initial, ",")
}
