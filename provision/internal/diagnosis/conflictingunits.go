package diagnosis

import (
	"fmt"

	"muster/templates/shellword"
)

// ConflictingUnit is an enabled unit whose etcd has a port of the member.
type ConflictingUnit struct{ Unit, Port string }

// DisableUnit returns the command that stops a unit, and keeps it from starting at boot.
func DisableUnit(host, unit string) Command {
	return Command{Exec, host + " -- systemctl disable --now " + shellword.Quote(unit)}
}

// Finding returns the warning about a rival on a host.
func (r ConflictingUnit) Finding(host string) Finding {
	next := DisableUnit(host, r.Unit)
	return Finding{
		Where: host, Code: PortTaken, Warning: true, Next: next, Remedy: next.run(),
		What: fmt.Sprintf("%s is enabled, so its etcd can take port %s from the member at the next boot", r.Unit, r.Port),
	}
}

// conflictingUnits warns while the member still has its ports.
func conflictingUnits(c *cluster) (found Findings) {
	for _, h := range only(c.examined, func(h examinedHost) bool { return h.Installed && !h.OtherEtcd }) {
		for _, r := range h.ConflictingUnits {
			found = append(found, r.Finding(h.Name))
		}
	}
	return found
}
