package actual

import (
	_ "embed"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/provision/base/section"
	"muster/provision/internal/host/desired"
)

// Restrictions are the settings of a host that limit what muster can do there.
type Restrictions struct {
	// Programs, Data and Config are those of the directories of the programs, the data and the units.
	Programs, Data, Config DirRestrictions
	// CertificatesInMemory and RecordInMemory report that a reboot empties the directories of these files.
	CertificatesInMemory, RecordInMemory bool `json:",omitzero"`
	// TempDir replaces /var/tmp for a temporary program, if that cannot run there.
	TempDir string
	// ToolDir replaces the directory of the programs for a temporary server, if that cannot be written or run there. Unlike
	// in /var/tmp, only root can create files in it.
	ToolDir string `json:",omitzero"`
	// NoForwarding says that muster cannot connect to a member through this host.
	NoForwarding bool
	Fapolicyd    Fapolicyd
}

// DirRestrictions are those of a directory, which need not exist.
type DirRestrictions struct {
	ReadOnly, NoExec bool
	// InMemory reports a file system that a reboot empties.
	InMemory bool `json:",omitzero"`
	// Closed is a directory on the path that the user of the server cannot enter.
	Closed string
}

// Fapolicyd is what fapolicyd says about the server program.
type Fapolicyd struct {
	Enforces bool
	// Integrity says that a trust entry is valid for one content only.
	Integrity bool
	// Trusted are the checksums in the trust entries of the program's path.
	Trusted []string
	// Allowed says that a rule names the program, its directory or its user.
	Allowed bool
}

func programVariables(p desired.Programs) string {
	return fmt.Sprintf("programs='%s' fixed=%t server='%s' client='%s'\n", p.Dir, p.Fixed, p.Server, p.Client)
}

// systemScript chooses the directory of the programs, and tells of the restrictions. Programs that
// are installed stay where they are.
//
// The identity differs between containers on one kernel by /run, and between clones of a running
// virtual machine by their addresses.
var systemScript = strings.NewReplacer(
	"@UsualProgramDir@", desired.UsualProgramDir,
	"@OtherProgramDir@", desired.OtherProgramDir,
).Replace(systemSource)

//go:embed scripts/system.sh
var systemSource string

// readSystemd reads "systemd 252 (252.39-1~deb12u1)".
func (p *parser) readSystemd(s section.Section) {
	if fields := strings.Fields(s.Output); len(fields) > 1 {
		p.Systemd, _ = strconv.Atoi(fields[1])
	}
	if p.Systemd < desired.SystemdComplete {
		p.System.OldSystemd = p.Systemd
	}
}

// readFapolicyd reads the words of the script, and the trust entries of the program: path, size and checksum.
func (p *parser) readFapolicyd(s section.Section) {
	lines := s.Lines()
	f := Fapolicyd{
		Enforces: slices.Contains(lines, "enforces"), Integrity: slices.Contains(lines, "integrity"), Allowed: slices.Contains(lines, "allowed"),
	}
	for _, line := range lines {
		if fields := strings.Fields(line); len(fields) == 3 {
			f.Trusted = append(f.Trusted, fields[2])
		}
	}
	p.Restrictions.Fapolicyd = f
}

// readRestrictions reads the options and the point of a mount, and then the directories of a path from the inside out.
func (p *parser) readRestrictions(s section.Section) {
	mount, dirs, _ := strings.Cut(s.Output, "\n")
	options, point, _ := strings.Cut(mount, " ")
	r := DirRestrictions{
		ReadOnly: strings.Contains(options, ",ro,") || strings.Contains(options, ",emergency_ro,"), // ext4 after an error, since Linux 6.15
		NoExec:   strings.Contains(options, ",noexec,"), Closed: firstClosed(dirs, p.want.Account),
	}
	switch s.Subject {
	case "programs":
		p.Restrictions.Programs = r
	case "data":
		p.Restrictions.Data, p.listedMount = r, point
	case "config":
		p.Restrictions.Config = r
	}
}

// firstClosed reads lines of owner, group, mode and name.
func firstClosed(dirs string, account desired.Account) string {
	for line := range strings.Lines(dirs) {
		fields := strings.SplitN(strings.TrimSpace(line), " ", 4)
		if len(fields) != 4 || fields[0] == account.User || fields[1] == account.Group {
			continue
		}
		const othersMayEnter = 0o001
		if mode, err := strconv.ParseUint(fields[2], 8, 32); err == nil && mode&othersMayEnter == 0 {
			return fields[3]
		}
	}
	return ""
}
