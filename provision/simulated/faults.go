package simulated

import (
	"path"
	"strings"
	"sync"
	"time"
)

// Faults make a host fail. The zero value is a healthy host. A fault marked
// "once" is removed when it has occurred.
type Faults struct {
	// DropUploadAfter cuts the connection when this many bytes of input for commands
	// and SFTP have arrived, in one connection or several. Once; 0 is never.
	DropUploadAfter int64
	// DiskFullAfter is the number of bytes after which writes fail with ENOSPC.
	// Writes of units do not count. 0 is never.
	DiskFullAfter int64
	// FreeSpace is the free space that df reports, in bytes. 0 reports the real
	// free space.
	FreeSpace int64
	// SlowSync is added to every fsync.
	SlowSync time.Duration
	// Machine is what uname -m prints, such as "riscv64". Empty is the real
	// machine.
	Machine string
	// NoSystemd removes systemctl, systemd-analyze and journalctl.
	NoSystemd bool
	// SudoPassword makes sudo and doas ask for a password, which a
	// non-interactive call cannot give.
	SudoPassword bool
	// ClockOffset is added to the host's clock.
	ClockOffset time.Duration
	// RebootAtCommand reboots the host instead of running the command with this
	// number, counted from 1 since the fault was set. Shell builtins do not
	// count. Once; 0 is never.
	RebootAtCommand int
	// RebootBefore reboots the host instead of running the first command whose
	// words, joined by spaces, begin with this: "systemctl enable". Once;
	// empty is never.
	RebootBefore string
	// RestartBefore has the units that run restarted before the first command
	// whose words begin with this, as at boot, or when a member has been killed.
	// Once; empty is never.
	RestartBefore string
	// BriefSocketAt adds a socket on the peer port to the output of the ss
	// command with this number, counted from 1 since the fault was set. The
	// socket has no process, as when a member starts and fails while ss runs.
	// Once; 0 is never.
	BriefSocketAt int
	// DropBefore closes all SSH connections before the first command whose words
	// begin with this, as when the client is killed. Once; empty is never.
	DropBefore string
	// FailCommands maps the name of a command to what it prints on stderr
	// before it exits 1, whatever its arguments.
	FailCommands map[string]string
	// Fail is asked before each command. If it returns a Failure, that replaces
	// the command. Several scripts may call it at the same time.
	Fail func(Command) *Failure
	// MissingCommands are the names of commands that the host lacks on purpose.
	MissingCommands []string
	// NoAPIServer simulates a kubelet that cannot connect to its API server. It
	// starts pods with new names, but stops and replaces none, until it is
	// restarted without this fault.
	NoAPIServer bool
	// RefuseConnections closes new connections before the SSH handshake.
	// Existing connections remain.
	RefuseConnections bool
	// RoundTrip is added to each round trip on new SSH connections.
	RoundTrip time.Duration
	// NoForwarding simulates AllowTcpForwarding no of sshd.
	NoForwarding bool
	// Unreachable are ports that the host cannot connect to. Open connections to them end.
	Unreachable []int
	// Filtered are ports at which a new connection of the host gets no answer.
	Filtered []int
	// ChangedHostKey presents another host key.
	ChangedHostKey bool
}

// Failure is how a command fails. It prints nothing on stdout.
type Failure struct {
	// Status is the exit status. 0 means 1.
	Status uint8
	// Stderr is printed as a line.
	Stderr string
}

// failureOf returns nil for a command that runs.
func (f Faults) failureOf(c Command) *Failure {
	if message, ok := f.FailCommands[path.Base(c.Name)]; ok {
		return &Failure{Stderr: message}
	}
	if f.Fail == nil {
		return nil
	}
	return f.Fail(c)
}

// faultBox has the current faults and the counters for them.
type faultBox struct {
	noContainers bool // on hosts without a kubelet

	mu       sync.Mutex
	now      Faults
	uploaded int64
	written  int64
	commands int
}

func (b *faultBox) set(f Faults) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.now, b.uploaded, b.written, b.commands = f, 0, 0, 0
}

func (b *faultBox) get() Faults {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.now
}

// upload counts n bytes of an upload and reports whether to close the connection
// now.
func (b *faultBox) upload(n int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.now.DropUploadAfter <= 0 {
		return false
	}
	b.uploaded += int64(n)
	if b.uploaded < b.now.DropUploadAfter {
		return false
	}
	b.now.DropUploadAfter = 0
	return true
}

// write counts n bytes and returns how many of them fit on the disk.
func (b *faultBox) write(n int) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.now.DiskFullAfter <= 0 {
		return n
	}
	fits := min(int64(n), b.now.DiskFullAfter-b.written)
	b.written += fits
	return int(fits)
}

// before reports which faults occur before a command.
func (b *faultBox) before(words []string) (restart, drop bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	command := strings.Join(words, " ")
	return occurs(&b.now.RestartBefore, command), occurs(&b.now.DropBefore, command)
}

// occurs reports whether a command begins with the words of a fault, and removes the fault then.
func occurs(fault *string, command string) bool {
	if *fault == "" || !strings.HasPrefix(command, *fault) {
		return false
	}
	*fault = ""
	return true
}

// briefSocket counts an ss command and reports whether its output has the brief socket.
func (b *faultBox) briefSocket() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.now.BriefSocketAt <= 0 {
		return false
	}
	b.now.BriefSocketAt--
	return b.now.BriefSocketAt == 0
}

// command counts a command and reports whether to reboot the host now.
func (b *faultBox) command(words []string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if occurs(&b.now.RebootBefore, strings.Join(words, " ")) {
		return true
	}
	if b.now.RebootAtCommand <= 0 {
		return false
	}
	b.commands++
	if b.commands < b.now.RebootAtCommand {
		return false
	}
	b.now.RebootAtCommand = 0
	return true
}
