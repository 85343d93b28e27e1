package diagnosis

import (
	"fmt"

	"muster/templates/shellword"
)

// Rival is an enabled unit whose etcd has a port of the member.
type Rival struct{ Unit, Port string }

// DisableUnit returns the command that stops a unit, and keeps it from starting at boot.
func DisableUnit(host, unit string) Command {
	return Command{Exec, host + " -- systemctl disable --now " + shellword.Quote(unit)}
}

// Finding returns the warning about a rival on a host.
func (r Rival) Finding(host string) Finding {
	next := DisableUnit(host, r.Unit)
	return Finding{
		Where: host, Code: PortTaken, Warning: true, Next: next, Remedy: next.run(),
		What: fmt.Sprintf("%s is enabled, so its etcd can take port %s from the member at the next boot", r.Unit, r.Port),
	}
}

// rivals warns while the member still has its ports.
func (d *diagnosis) rivals() {
	for _, h := range d.only(func(h host) bool { return h.Installed && !h.OtherEtcd && !d.explained(h) }) {
		for _, r := range h.Rivals {
			d.add(r.Finding(h.Name))
		}
	}
}
