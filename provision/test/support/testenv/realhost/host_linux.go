package realhost

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

// Host is a machine. It is removed when the test ends.
type Host struct {
	Name, Address string

	w       *Workstation
	dir     string
	link    string // names the interface and the network namespace
	removed bool
	power   power
}

// createScript gives a host its disk, its interface and its identity. The default route has no
// gateway: kubeadm and the kubelet choose their address by it. A new host has the MAC address of
// its predecessor, which the other hosts remember.
//
//go:embed create.sh
var createScript string

// NewHost creates a host with the files of rootfs, which stay unchanged. Its address is
// 10.240.0.number; hosts that exist at the same time need different numbers from 2 to 254. The
// power is off, so that the test can change files first.
func (w *Workstation) NewHost(rootfs, name string, number int) *Host {
	w.t.Helper()
	h := &Host{Name: name, Address: Subnet + strconv.Itoa(number), w: w, dir: w.t.TempDir(), link: "host" + strconv.Itoa(number)}
	w.t.Cleanup(h.Remove)
	w.Must(createScript, rootfs, h.dir, name, h.Address, h.link)
	return h
}

// Remove destroys the host. A new one can get its number.
func (h *Host) Remove() {
	h.w.t.Helper()
	if h.removed {
		return
	}
	h.removed = true
	h.PowerOff()
	h.w.Must(`umount --recursive --lazy "$1"; ip link delete "$2"; ip netns delete "$2"`, h.Path("/"), h.link)
}

// SetCable connects the host to the network, or disconnects it.
func (h *Host) SetCable(connected bool) {
	h.w.t.Helper()
	h.w.Must(`ip link set "$1" "$2"`, h.link, map[bool]string{true: "up", false: "down"}[connected])
}

// SetBandwidth limits what the host receives to a rate of tc, such as "8mbit". Packets wait in a
// queue of so many bytes. The empty rate ends the limit.
func (h *Host) SetBandwidth(rate string, queue int) {
	h.w.t.Helper()
	if rate == "" {
		h.w.Must(`tc qdisc delete dev "$1" root`, h.link)
		return
	}
	h.w.Must(`tc qdisc replace dev "$1" root tbf rate "$2" burst 4kb limit "$3"`, h.link, rate, strconv.Itoa(queue))
}

// SetFrozen pauses all processes of the host, or lets them continue.
func (h *Host) SetFrozen(frozen bool) {
	h.w.t.Helper()
	h.w.Must(`echo "$2" >"$1/cgroup.freeze"`, h.running().cgroup, map[bool]string{true: "1", false: "0"}[frozen])
}

// Path returns where the test finds a file of the host.
func (h *Host) Path(name string) string { return filepath.Join(h.dir, "root", name) }

// Write creates a file of the host. A file that begins with #! is executable.
func (h *Host) Write(name, content string) {
	h.w.t.Helper()
	write(h.w.t, h.Path(name), content)
}

// Mount mounts a directory of the test on the host, with options such as "rw" or "ro,noexec".
// Call it while the power is off.
func (h *Host) Mount(dir, point, options string) {
	h.w.t.Helper()
	h.w.Must(`mkdir -p "$1" "$2"; mount --bind -o "$3" "$1" "$2"`, dir, h.Path(point), options)
}

// AddDisk is Mount for a new, empty directory.
func (h *Host) AddDisk(point string) {
	h.w.t.Helper()
	h.Mount(filepath.Join(h.dir, "disks", point), point, "rw")
}

// Run runs a bash script as root without SSH, and returns both its outputs. The error contains
// them, too.
func (h *Host) Run(script string) (string, error) {
	now := h.running()
	if now == nil {
		return "", fmt.Errorf("the power of %s is off", h.Name)
	}
	pid := strconv.Itoa(now.init.Process.Pid)
	// Until systemd runs, the process may still see the files of the test's machine.
	if name, _ := os.ReadFile("/proc/" + pid + "/comm"); string(name) != "systemd\n" {
		return "", fmt.Errorf("systemd does not run on %s", h.Name)
	}
	return output([]string{"HOME=/root", "PATH=" + systemPath}, "", "nsenter", "--all", "--target",
		pid, "bash", "-euo", "pipefail", "-c", "cd\n"+script)
}

// Must is Run for a script whose failure ends the test.
func (h *Host) Must(script string) string {
	h.w.t.Helper()
	out, err := h.Run(script)
	if err != nil {
		h.w.t.Fatalf("%s: %s: %v", h.Name, script, err)
	}
	return out
}
