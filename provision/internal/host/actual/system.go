package actual

import (
	_ "embed"
	"fmt"
	"strconv"
	"strings"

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

// addSystem takes over a line of systemScript.
func (f *Facts) addSystem(kind, value string) {
	r := &f.Restrictions
	switch kind {
	case "systemd": // "systemd 252 (252.39-1~deb12u1)"
		if fields := strings.Fields(value); len(fields) > 1 {
			f.Systemd, _ = strconv.Atoi(fields[1])
		}
		if f.Systemd < desired.SystemdComplete {
			f.System.OldSystemd = f.Systemd
		}
	case "program directory":
		f.System.ProgramDir = value
	case "other tool":
		f.OtherTools = append(f.OtherTools, value)
	case "identity":
		f.Identity = value
	case "programs allow":
		r.Programs = parseDirRestrictions(value)
	case "data allows":
		r.Data = parseDirRestrictions(value)
	case "config allows":
		r.Config = parseDirRestrictions(value)
	case "data is on":
		r.Data.InMemory = inMemory(value)
	case "certificates are on":
		r.CertificatesInMemory = inMemory(value)
	case "record is on":
		r.RecordInMemory = inMemory(value)
	case "temporary directory":
		r.TempDir = value
	case "tool directory":
		r.ToolDir = value
	case "fapolicyd":
		r.Fapolicyd.Enforces = r.Fapolicyd.Enforces || value == "enforces"
		r.Fapolicyd.Integrity = r.Fapolicyd.Integrity || value == "integrity"
		r.Fapolicyd.Allowed = r.Fapolicyd.Allowed || value == "allowed"
	case "trusted":
		r.Fapolicyd.Trusted = append(r.Fapolicyd.Trusted, value)
	}
}

func parseDirRestrictions(value string) DirRestrictions {
	options, closed, _ := strings.Cut(value, "|")
	readOnly := strings.Contains(options, ",ro,") || strings.Contains(options, ",emergency_ro,") // ext4 after an error, since Linux 6.15
	return DirRestrictions{ReadOnly: readOnly, NoExec: strings.Contains(options, ",noexec,"), Closed: closed}
}
