package simulated

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
	"uuid"

	"golang.org/x/crypto/ssh"
)

// HostOptions are the options of StartHost.
type HostOptions struct {
	// Name is the host name.
	Name string
	// Dir has the file system of the host in root/, and its key, journals and
	// file owners. If it is the Dir of an earlier host, that host starts again.
	Dir string
	// Address is its loopback address. The default is 127.0.0.1, where all
	// hosts listen too.
	Address string
	// Ports of the host. Free ones are chosen if this is zero.
	Ports Ports
	// User is the SSH user. The default is root. Another user has sudo or,
	// with Doas, doas.
	User string
	Doas bool
	// AuthorizedKey is the public key of the SSH user.
	AuthorizedKey ssh.PublicKey
	// Kubelet runs the static pods in /etc/kubernetes/manifests.
	Kubelet bool
	// Lenient keeps ErrUnknownCommand out of the error of Close. It is for hosts outside of tests.
	Lenient bool
	Log     *slog.Logger
}

// Host is a simulated host. It runs until Close.
type Host struct {
	name    string
	address string
	ports   Ports
	doas    bool
	lenient bool
	log     *slog.Logger

	files  *view // as root
	units  *supervisor
	ssh    *sshServer
	faults *faultBox

	commands *commandLog

	hasKubelet bool

	kubeletMu sync.Mutex
	kubelet   *kubelet // nil while it does not run
}

// StartHost starts a host and its enabled units.
func StartHost(opts HostOptions) (*Host, error) {
	if opts.User == "" {
		opts.User = "root"
	}
	if opts.Address == "" {
		opts.Address = "127.0.0.1"
	}
	if opts.Log == nil {
		opts.Log = slog.New(slog.DiscardHandler)
	}
	h := &Host{
		name: opts.Name, address: opts.Address, doas: opts.Doas, lenient: opts.Lenient, log: opts.Log.With("host", opts.Name),
		faults: &faultBox{noContainers: !opts.Kubelet}, commands: &commandLog{}, hasKubelet: opts.Kubelet,
	}
	h.ssh = &sshServer{host: h, user: opts.User, login: opts.AuthorizedKey, conns: map[net.Conn]struct{}{}, off: make(chan struct{})}
	if err := h.prepare(opts); err != nil {
		return nil, fmt.Errorf("simulated host %s: %w", h.name, err)
	}
	var err error
	if h.ports, h.ssh.listeners, err = claimPorts(h.address, opts.Ports); err != nil {
		return nil, fmt.Errorf("simulated host %s: %w", h.name, err)
	}
	if err := h.boot(); err != nil {
		return nil, errors.Join(fmt.Errorf("simulated host %s: %w", h.name, err), h.Close())
	}
	h.ssh.start()
	return h, nil
}

// prepare opens or creates the directory of the host.
func (h *Host) prepare(opts HostOptions) error {
	if err := os.MkdirAll(filepath.Join(opts.Dir, "root"), 0o755); err != nil {
		return err
	}
	dir, err := filepath.EvalSymlinks(opts.Dir)
	if err != nil {
		return err
	}
	files, err := openTree(filepath.Join(dir, "root"), filepath.Join(dir, "owners.json"), h.faults)
	if err != nil {
		return err
	}
	h.files = &view{tree: files, accounts: accounts{root: files.root}, user: "root", umask: 0o022}
	h.units = newSupervisor(h.files, filepath.Join(dir, "journal"))
	h.units.shell = func() *userShell { return newUserShell(h, "root") }
	if h.ssh.key, err = loadKey(filepath.Join(dir, "host_key")); err != nil {
		return err
	}
	if h.ssh.otherKey, err = newKey(nil); err != nil {
		return err
	}
	if _, ok := h.files.accounts.user("root"); !ok {
		if err := firstFiles(files, opts.User); err != nil {
			return err
		}
	}
	for name, mode := range machineDirs() {
		if err := h.files.ownDirectory(name, mode, owner{}); err != nil {
			return fmt.Errorf("lay out %s: %w", name, err)
		}
	}
	if opts.User == "root" {
		return nil
	}
	return h.files.ownDirectory("/home/"+opts.User, 0o755, owner{User: opts.User, Group: opts.User})
}

// firstFiles creates the machine ID and the accounts of a new host.
func firstFiles(t *tree, user string) error {
	passwd, group := "root:x:0:0:root:/root:/bin/sh\n", "root:x:0:\n"
	if user != "root" {
		passwd += user + ":x:1000:1000::/home/" + user + ":/bin/sh\n"
		group += user + ":x:1000:\n"
	}
	return errors.Join(t.put("/etc/machine-id", rand.Text()+"\n"), t.put("/etc/group", group), t.put("/etc/passwd", passwd))
}

// boot empties /run and starts the enabled units.
func (h *Host) boot() error {
	run := h.Path("/run")
	entries, err := os.ReadDir(run)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := os.RemoveAll(filepath.Join(run, e.Name())); err != nil {
			return err
		}
	}
	err = errors.Join(
		h.files.forget(run),
		h.files.ownDirectory("/run/systemd/system", 0o755, owner{}),
		h.files.put("/etc/hostname", h.name+"\n"),
		h.files.put("/etc/os-release", "PRETTY_NAME=\"muster simulated host\"\nID=simulated\n"),
		h.files.put("/proc/sys/kernel/random/boot_id", uuid.NewV4().String()+"\n"),
		h.files.put("/proc/stat", fmt.Sprintf("btime %d\n", time.Now().Unix())),
		h.files.put("/proc/1/mounts", "/dev/simulated / ext4 rw 0 0\n"),
	)
	if err != nil {
		return err
	}
	if err := h.units.boot(); err != nil {
		// A host with a failed unit runs.
		h.log.Warn("some enabled units did not start", "error", err)
	}
	if h.hasKubelet {
		h.startKubelet()
	}
	return nil
}

func (h *Host) startKubelet() {
	h.kubeletMu.Lock()
	defer h.kubeletMu.Unlock()
	if h.kubelet == nil {
		h.kubelet = startKubelet(h)
	}
}

func (h *Host) stopKubelet() {
	h.kubeletMu.Lock()
	defer h.kubeletMu.Unlock()
	if h.kubelet != nil {
		h.kubelet.halt()
		h.kubelet = nil
	}
}

func (h *Host) runsKubelet() bool {
	h.kubeletMu.Lock()
	defer h.kubeletMu.Unlock()
	return h.kubelet != nil
}

// Name returns the host name.
func (h *Host) Name() string { return h.name }

// Address returns the loopback address of the host.
func (h *Host) Address() string { return h.address }

// Ports returns the ports of the host.
func (h *Host) Ports() Ports { return h.ports }

// Fingerprint returns the fingerprint of the host key, "SHA256:...".
func (h *Host) Fingerprint() string { return ssh.FingerprintSHA256(h.ssh.key.PublicKey()) }

// Path converts a path on the host to a path on this machine.
func (h *Host) Path(name string) string {
	p, err := h.files.real(name)
	if err != nil {
		return filepath.Join(h.files.root, name)
	}
	return p
}

// Inject replaces the faults of the host.
func (h *Host) Inject(f Faults) { h.faults.set(f) }

// UnitState returns the properties of a unit, as systemctl show has them.
func (h *Host) UnitState(name string) map[string]string { return h.units.properties(unitName(name)) }

// Journal returns the last n messages of a unit, oldest first.
func (h *Host) Journal(name string, n int) ([]string, error) {
	return h.units.journals.of(unitName(name)).tail(n, true)
}

// Console runs a script as root, without SSH.
func (h *Host) Console(ctx context.Context, script string) (output string, status int) {
	var out bytes.Buffer
	status = newUserShell(h, "root").run(ctx, script, nil, "/", stdio{in: strings.NewReader(""), out: &out, err: &out})
	return out.String(), status
}

// rebootPause is how long a reboot takes.
const rebootPause = 200 * time.Millisecond

// Reboot kills all processes, closes all connections and starts the enabled
// units.
func (h *Host) Reboot() {
	h.ssh.booting.Lock()
	defer h.ssh.booting.Unlock()
	h.ssh.setDown(true)
	defer h.ssh.setDown(false)
	h.stopKubelet()
	h.units.halt()
	<-time.After(rebootPause)
	if err := h.boot(); err != nil {
		h.log.Error("the host did not start after the reboot", "error", err)
	}
}

// Close stops the connections, units and sockets of the host. Its files remain.
// A test must check its error, which may be ErrUnknownCommand.
func (h *Host) Close() error {
	h.ssh.setDown(true)
	err := h.ssh.stopListening()
	h.stopKubelet()
	h.units.halt()
	h.ssh.work.Wait()
	return errors.Join(err, h.units.journals.close(), h.unknownCommands())
}

// loadKey reads a private key, or creates it.
func loadKey(file string) (ssh.Signer, error) {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return newKey(func(pem []byte) error { return replaceFile(file, pem) })
	}
	if err != nil {
		return nil, fmt.Errorf("read a private key: %w", err)
	}
	return ssh.ParsePrivateKey(data)
}

// newKey creates an ed25519 key. Unless save is nil, it gets the key in the format
// of OpenSSH.
func newKey(save func([]byte) error) (ssh.Signer, error) {
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("create a key: %w", err)
	}
	if save != nil {
		block, err := ssh.MarshalPrivateKey(private, "muster practice")
		if err != nil {
			return nil, fmt.Errorf("encode a key: %w", err)
		}
		if err := save(pem.EncodeToMemory(block)); err != nil {
			return nil, fmt.Errorf("save a key: %w", err)
		}
	}
	return ssh.NewSignerFromKey(private)
}
