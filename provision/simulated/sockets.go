package simulated

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
)

// socket is a listening TCP socket of a host.
type socket struct {
	address string // 127.0.0.1:2379
	process string
	pid, fd int
}

// stateListen is TCP_LISTEN of the kernel, include/net/tcp_states.h, as /proc/net/tcp shows it.
const stateListen = "0A"

// listener is a listening TCP socket of this machine.
type listener struct {
	ip    net.IP
	port  int
	inode uint64
}

// listeners reads the start of /proc/net/tcp. The kernel lists the listening sockets first, and
// the thousands of connections that follow on a busy machine take long to read.
func listeners() ([]listener, error) {
	f, err := os.Open("/proc/net/tcp")
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var found []listener
	lines := bufio.NewScanner(f)
	lines.Scan() // the heading
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) < 10 || fields[3] != stateListen {
			break
		}
		var l listener
		var ip uint32
		if _, err := fmt.Sscanf(fields[1]+" "+fields[9], "%x:%x %d", &ip, &l.port, &l.inode); err != nil {
			return nil, fmt.Errorf("read %q: %w", lines.Text(), err)
		}
		l.ip = binary.NativeEndian.AppendUint32(nil, ip)
		found = append(found, l)
	}
	return found, lines.Err()
}

// listeningSockets returns the sockets on the address or the ports of the host, with
// the unit that each belongs to, if any.
func listeningSockets(h *Host) ([]socket, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return nil, fmt.Errorf("read /proc: %w", err)
	}
	all, err := listeners()
	if err != nil {
		return nil, fmt.Errorf("list the sockets: %w", err)
	}
	owners := socketOwners(proc, h.units.pids())
	self, loopback := net.ParseIP(h.address), net.IPv4(127, 0, 0, 1)
	var found []socket
	for _, s := range all {
		port := s.port
		onOurPort := slices.Contains(h.ports.all(), port) && (s.ip.IsUnspecified() || s.ip.Equal(loopback))
		if !s.ip.Equal(self) && !onOurPort {
			continue
		}
		// All simulated hosts listen on 127.0.0.1. A host does not see the sockets of the others.
		if _, owned := owners[s.inode]; s.ip.Equal(loopback) && !onOurPort && !owned && port >= firstPort && port < lastPort {
			continue
		}
		one := socket{address: net.JoinHostPort(s.ip.String(), strconv.Itoa(port)), process: "stranger", pid: os.Getpid()}
		if port == h.ports.SSH {
			one.process = "sshd"
		}
		if o, ok := owners[s.inode]; ok {
			one.process, one.pid, one.fd = o.process, o.pid, o.fd
		}
		found = append(found, one)
	}
	return found, nil
}

var socketLink = regexp.MustCompile(`^socket:\[(\d+)\]$`)

// socketOwners maps the inodes of the units' sockets to their processes. A
// process that ends meanwhile is left out.
func socketOwners(proc procfs.FS, pids map[int]string) map[uint64]socket {
	owners := map[uint64]socket{}
	for pid, name := range pids {
		p, err := proc.Proc(pid)
		if err != nil {
			continue
		}
		fds, err := p.FileDescriptors()
		if err != nil {
			continue
		}
		for _, fd := range fds {
			link, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", pid, fd))
			if err != nil {
				continue
			}
			m := socketLink.FindStringSubmatch(link)
			if m == nil {
				continue
			}
			inode, err := strconv.ParseUint(m[1], 10, 64)
			if err != nil {
				continue
			}
			owners[inode] = socket{process: name, pid: pid, fd: int(fd)}
		}
	}
	return owners
}
