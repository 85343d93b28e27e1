//go:build linux

package drill

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"muster/provision/simulated"
	"muster/provision/test/support/testenv"
)

// machine is a simulated host that can be turned off, and what has happened to it.
type machine struct {
	episode *episode
	name    string
	dir     string
	address string
	listed  string // the address in the inventory
	ports   simulated.Ports
	hostKey string
	disk    *disk // nil if the data directory is no mount point

	host *simulated.Host // nil while it is off
	// claim keeps other simulated hosts from taking the ports while it is off.
	claim net.Listener

	faults  simulated.Faults
	damaged bool
	// rolledBack is set while its records are those of an earlier image.
	rolledBack bool
	// lost is set if the operator cannot start it again.
	lost *loss
}

// loss is how a machine was lost.
type loss struct {
	// sameAddress gives its address to the next machine.
	sameAddress bool
	// peers are the addresses that it knows, if it boots again later.
	peers []string
}

func (e *episode) newAddress() string {
	e.addresses++
	return fmt.Sprintf("%s.%d", e.network, 10+e.addresses)
}

// newMachine starts a bare machine, at the address of an earlier one unless that is nil.
func (e *episode) newMachine(name string, earlier *machine) *machine {
	m := &machine{episode: e, name: name, dir: filepath.Join(e.dir, fmt.Sprintf("machine-%d", len(e.all)))}
	if earlier != nil {
		m.address, m.ports, m.claim, earlier.claim = earlier.address, earlier.ports, earlier.claim, nil
	} else {
		m.address = e.newAddress()
	}
	m.listed = m.address
	e.all = append(e.all, m)
	if e.disks {
		m.disk = newDisk(e, m.dir+"-disk", m.data())
	}
	m.start()
	return m
}

func (m *machine) on() bool { return m.host != nil }

func (m *machine) path(name string) string { return filepath.Join(m.dir, "root", name) }

func (m *machine) data() string { return m.path(m.episode.dataDir) }

// storedData is the data directory, also if its disk is not mounted.
func (m *machine) storedData() string {
	if m.disk != nil {
		return m.disk.content()
	}
	return m.data()
}

func (m *machine) endpoint() endpoint {
	pki := cmp.Or(m.episode.clientPKI, m.path("etc/muster/pki"))
	return endpoint{address: net.JoinHostPort(m.address, strconv.Itoa(m.ports.Client)), pki: pki}
}

func (m *machine) start() {
	if m.on() {
		return
	}
	if m.claim != nil {
		m.claim.Close()
	}
	// A child process has copies of all sockets between its fork and its exec.
	var err error
	within(10*time.Second, func() bool {
		m.host, err = simulated.StartHost(simulated.HostOptions{
			Name: m.name, Dir: m.dir, Address: m.address, Ports: m.ports, AuthorizedKey: m.episode.workstation.login,
		})
		return err == nil
	})
	m.episode.must(err)
	m.ports, m.hostKey = m.host.Ports(), m.host.Fingerprint()
	m.injectFaults()
}

// stop cuts the power.
func (m *machine) stop() {
	if !m.on() {
		return
	}
	err := m.host.Close()
	m.host = nil
	m.episode.must(err)
	within(10*time.Second, func() bool {
		m.claim, err = net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(m.ports.SSH)))
		return err == nil
	})
	m.episode.must(err)
}

func (m *machine) discard() {
	if m.on() {
		m.episode.must(m.host.Close())
	}
	if m.claim != nil {
		m.claim.Close()
	}
	if m.disk != nil {
		m.disk.discard()
	}
}

func (m *machine) setClock(offset time.Duration) {
	m.faults.ClockOffset = offset
	m.injectFaults()
}

func (m *machine) injectFaults() {
	if m.on() {
		m.host.Inject(m.faults)
	}
}

func (m *machine) hasSoundData() bool { return !m.damaged && exists(m.identityFile()) }

func (m *machine) identityFile() string {
	if m.episode.etcd {
		return filepath.Join(m.storedData(), "member/wal")
	}
	return filepath.Join(m.storedData(), "member.json")
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// leaveAddress gives a stopped machine a new address. A member could still listen on the old one,
// as on any loopback address. Sockets that are bound but do not listen prevent that.
func (m *machine) leaveAddress() {
	e := m.episode
	for _, port := range []int{m.ports.Client, m.ports.Peer} {
		socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
		e.must(err)
		e.t.Cleanup(func() { syscall.Close(socket) })
		// The option lets it bind beside closed connections. Without it afterwards, nobody else can bind.
		e.must(syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
		e.must(syscall.Bind(socket, &syscall.SockaddrInet4{Addr: netip.MustParseAddr(m.address).As4(), Port: port}))
		e.must(syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 0))
	}
	m.address = e.newAddress()
}

func (m *machine) image() string { return m.dir + "-image" }

// saveImage copies the running machine, as a snapshot of a virtual machine does.
func (m *machine) saveImage() {
	pid, err := strconv.Atoi(m.host.UnitState("musterd")["MainPID"])
	if err != nil || pid <= 0 {
		m.episode.fail(brokenDrill, "the member of %s does not run", m.name)
	}
	m.episode.must(testenv.Signal(pid, syscall.SIGSTOP))
	defer testenv.Signal(pid, syscall.SIGCONT)
	m.episode.must(copyTree(m.dir, m.image()))
}

// loadImage sets the data directory of a stopped machine back, or the whole machine.
func (m *machine) loadImage(whole bool) {
	m.replaceData(filepath.Join(m.image(), "root", m.episode.dataDir))
	if !whole {
		return
	}
	for _, name := range []string{"root/etc", "owners.json"} {
		m.episode.must(os.RemoveAll(filepath.Join(m.dir, name)))
		m.episode.must(copyTree(filepath.Join(m.image(), name), filepath.Join(m.dir, name)))
	}
}

// emptyData deletes the content of the data directory.
func (m *machine) emptyData() {
	entries, _ := os.ReadDir(m.storedData())
	for _, entry := range entries {
		if entry.Name() != "lost+found" {
			m.episode.must(os.RemoveAll(filepath.Join(m.storedData(), entry.Name())))
		}
	}
	m.damaged = false
}

func (m *machine) replaceData(from string) {
	m.emptyData()
	if _, err := os.Stat(from); err == nil {
		m.episode.must(copyTree(from, m.storedData()))
	}
}
