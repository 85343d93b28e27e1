package desired

import (
	"bytes"
	"cmp"

	"muster/provision/inventory"
)

// The directories of the programs if the inventory names none. The second one is for hosts whose
// /usr is read-only.
const (
	UsualProgramDir = "/usr/local/bin"
	OtherProgramDir = "/opt/bin"
)

// SystemdComplete is the first version of systemd that has every directive of the units.
const SystemdComplete = 247

// System is how a host differs from the usual one, which is the zero value.
type System struct {
	// ProgramDir replaces UsualProgramDir. The inventory takes precedence.
	ProgramDir string
	// OldSystemd is the version of a systemd before SystemdComplete.
	OldSystemd int
}

// Programs is where a host has the programs of a cluster.
type Programs struct {
	Dir string
	// Fixed says that the inventory names the directory.
	Fixed bool
	// Server and Client are the names of the files.
	Server, Client string
}

func (p places) programs(h inventory.Host) Programs {
	return Programs{
		Dir:   cmp.Or(h.Server.ProgramDir, p.system.ProgramDir, UsualProgramDir),
		Fixed: h.Server.ProgramDir != "", Server: p.server, Client: p.client,
	}
}

// directories returns the directory of the programs if it may be missing.
func (p Programs) directories() []Directory {
	if p.Dir == UsualProgramDir && !p.Fixed {
		return nil
	}
	return []Directory{{Path: p.Dir, Mode: 0o755, Owner: root, Group: root, Shared: true}}
}

// supported returns a unit without the directives that the system cannot carry out.
func (s System) supported(unit []byte) []byte {
	since := map[string]int{ // systemd.exec(5)
		"ProtectHostname": 242, "RestrictSUIDSGID": 242, "ProtectKernelLogs": 244,
		"ProtectClock": 245, "ProtectProc": 247,
	}
	var kept []byte
	for line := range bytes.Lines(unit) {
		name, _, _ := bytes.Cut(line, []byte("="))
		if since[string(name)] <= cmp.Or(s.OldSystemd, SystemdComplete) {
			kept = append(kept, line...)
		}
	}
	return kept
}
