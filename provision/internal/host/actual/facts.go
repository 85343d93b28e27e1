// Package actual is what a host is and has, as one script run there tells
// it. Nothing is changed by looking.
package actual

import (
	"errors"
	"io/fs"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/provision/base/section"
	"muster/provision/internal/host/desired"
	"muster/provision/onhost/diskroom"
)

// Facts is what a host was like when it was asked.
type Facts struct {
	Machine      string // uname -m
	Kernel       string // uname -s
	Systemd      int    // version; 0 when it does not run the host
	System       desired.System
	Restrictions Restrictions
	Identity     string // equal for two connections to one machine; empty if unknown
	MissingTools []string
	OtherTools   []string // the paths of an etcdctl or etcdutl that is not muster's
	Unresolved   string   // the member's host name, if the host does not know its address
	Network      Network
	HasUser      bool
	OwnUser      bool // it was made for the server
	HasGroup     bool
	Unit         UnitFact
	// Kubelet says that there is one that runs. Images of the server that the container runtime has, where the kubelet
	// runs the member.
	Kubelet bool
	Images  []string
	// UnusableRuntime is the socket of the kubelet's runtime, if muster cannot give that an image.
	UnusableRuntime string `json:",omitempty"`
	Timer           TimerFact
	Sockets         []Socket // listening, TCP
	// EarlierSockets is the same list a moment before, with the state of the
	// unit read between the two.
	EarlierSockets []Socket
	// SocketUnits has the service of each other process at a port of the member, by its PID.
	SocketUnits  map[int]string
	EnabledEtcds []EnabledEtcd
	// SocketsUnknown says that the host cannot tell its sockets: it lacks ss, or CheckSockets has failed.
	SocketsUnknown bool
	Files          map[string]FileFact
	// Free space in bytes of the file systems of "data", "programs" and
	// "uploads".
	Free map[string]int64
	// Disks are the file systems of the data directory, of the directory of the record and of that of the scheduled snapshots, by
	// these directories.
	Disks map[string]diskroom.Disk `json:",omitempty"`
	Data  DataState
	// DataDiskBytes is the size of the file system of the data, and DataMount its mount point.
	DataDiskBytes int64
	DataMount     string
	// DataIsMountPoint says that the data directory itself is that mount point.
	DataIsMountPoint bool
	// DataUnmounted says that the data belongs on a disk that is not mounted, by the record or by
	// /etc/fstab. MissingMount is where it should be.
	DataUnmounted bool
	MissingMount  string
	// Aside is all data that was moved aside.
	Aside []AsideData
	// WorkingBytes is the size of the working files of a restore, a recovery or an adoption.
	WorkingBytes int64
	// MemberFile is the content of musterd's member.json, without line breaks and indentation.
	MemberFile string
	// EtcdData says that the data directory has a member in etcd's format.
	EtcdData bool
	// CopyOf is the ID of the member whose data was being copied into the data directory.
	CopyOf string
	Guard  GuardFact
	// Removed says that the data is that of a member which knows that it was removed.
	Removed bool
	// Sync is what flushing one small write to disk takes; 0 when not
	// measured.
	Sync   time.Duration
	Record Record
	// Restoring is set while a restore is under way, or was interrupted.
	Restoring Restoring
	// Adoption is set on a host whose etcd somebody else had installed.
	Adoption Adoption
	// Operations are the last ones, the oldest first.
	Operations []Operation `json:",omitempty"`
	LastSeen   LastSeen    `json:",omitzero"`
	// RestartPending says that an earlier run changed what the member uses
	// and did not come to restarting it.
	RestartPending bool
	// Serving is where the member answered before that change; empty when it is not known.
	Serving Endpoints
	// ClockOffset is the host's clock minus the workstation's; it may be
	// wrong by ClockError either way.
	ClockOffset time.Duration
	ClockError  time.Duration
	// Failed are the checks whose facts are unknown. No plan depends on them.
	Failed []FailedCheck `json:"-"`
}

// FileFact is one file or directory on a host. A link has the type, mode and owner of
// what it leads to.
type FileFact struct {
	Type   string // stat's %F: "regular file", "directory", ..., "symbolic link" when it leads nowhere
	Mode   fs.FileMode
	Owner  string
	Group  string
	SHA256 string // of a file
	Target string // of a link
	// Text is the content of a unit or a certificate; nothing else is read.
	Text string
}

// DataState says what a host has for a data directory.
type DataState string

// The states of a data directory. One with only lost+found, temporary files and data that was moved
// aside is empty.
const (
	DataAbsent DataState = "absent"
	DataEmpty  DataState = "empty"
	DataFilled DataState = "filled"
	DataLink   DataState = "link"
)

// UnitFact is what systemd says about the unit.
type UnitFact struct {
	Loaded      bool
	Active      string // "active", "activating", "inactive", "failed", ...
	Sub         string
	Result      string
	Enabled     bool
	MainPIDs    []int // all that were seen: a process may start while the host is asked
	NeedsReload bool  // the unit file is newer than what systemd has loaded
	Restarts    int
}

// TimerFact is what systemd says about the timer of the backups.
type TimerFact struct {
	Active  bool
	Enabled bool
}

// Running says that systemd has started the unit and not given up on it.
func (u UnitFact) Running() bool { return u.Active == "active" || u.Active == "activating" }

// Socket is one listening TCP socket.
type Socket struct {
	Address netip.AddrPort // an unspecified address listens everywhere
	Process string         // as ss names it: ("name",pid=1,fd=3); empty when unknown
	PID     int
}

// Read takes over the output of unit_facts.
func (u *UnitFact) Read(s section.Section) error {
	if !strings.Contains(s.Output, "LoadState=") {
		return errors.New("systemctl has printed no state")
	}
	for _, line := range s.Lines() {
		u.set(line)
	}
	return nil
}

func (p *parser) readTimer(s section.Section) {
	p.Timer = TimerFact{Active: slices.Contains(s.Lines(), "ActiveState=active"), Enabled: slices.Contains(s.Lines(), "UnitFileState=enabled")}
}

// set takes over one line of systemctl show: "Property=value".
func (u *UnitFact) set(property string) {
	name, value, _ := strings.Cut(property, "=")
	switch name {
	case "LoadState":
		u.Loaded = value == "loaded"
	case "ActiveState":
		u.Active = value
	case "SubState":
		u.Sub = value
	case "Result":
		u.Result = value
	case "UnitFileState":
		u.Enabled = value == "enabled"
	case "MainPID":
		if pid, err := strconv.Atoi(value); err == nil && pid != 0 && !slices.Contains(u.MainPIDs, pid) {
			u.MainPIDs = append(u.MainPIDs, pid)
		}
	case "NeedDaemonReload":
		u.NeedsReload = value == "yes"
	case "NRestarts":
		u.Restarts, _ = strconv.Atoi(value)
	}
}

func socketsIn(s section.Section) (all []Socket) {
	for _, line := range s.Lines() {
		if socket, ok := parseSocket(line); ok {
			all = append(all, socket)
		}
	}
	return all
}

// parseSocket reads one line of ss -Hltnp: state, two queues, local and peer
// address, and, for root, the processes.
func parseSocket(line string) (Socket, bool) {
	fields := strings.Fields(line)
	if len(fields) < 5 {
		return Socket{}, false
	}
	local := strings.Replace(fields[3], "*:", "[::]:", 1)
	if host, rest, ok := strings.Cut(local, "%"); ok { // 127.0.0.53%lo:53
		if _, port, ok := strings.CutLast(rest, ":"); ok {
			local = host + ":" + port
		}
	}
	address, err := netip.ParseAddrPort(local)
	if err != nil {
		return Socket{}, false
	}
	s := Socket{Address: address}
	if len(fields) > 5 {
		s.Process = strings.TrimSuffix(strings.TrimPrefix(fields[5], "users:("), ")")
		if _, rest, ok := strings.Cut(s.Process, "pid="); ok {
			digits, _, _ := strings.Cut(rest, ",")
			s.PID, _ = strconv.Atoi(digits)
		}
	}
	return s, true
}

// parseSync reads dd's last line, "65536 bytes (66 kB, 64 KiB) copied,
// 0.0123 s, 5.3 MB/s", and returns the time of one write.
func parseSync(line string) time.Duration {
	_, rest, ok := strings.Cut(line, "copied, ")
	if !ok {
		return 0
	}
	text, _, _ := strings.Cut(rest, " s")
	seconds, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return 0
	}
	writes, err := strconv.Atoi(syncProbes)
	if err != nil {
		return 0
	}
	return time.Duration(seconds / float64(writes) * float64(time.Second))
}
