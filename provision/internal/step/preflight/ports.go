package preflight

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/actual"
)

// Ports checks that the member's ports are free. closes, unless it is nil, selects the sockets that are
// closed before the member starts.
func Ports(closes func(actual.Socket) bool) Check {
	return func(e *Exam) error {
		urls := slices.Concat(e.ClientListenURLs(), []string{e.PeerListenURL()}, e.MetricsListenURLs())
		reported := map[netip.AddrPort]bool{}
		for _, text := range urls {
			u, err := url.Parse(text)
			if err != nil {
				continue // the inventory has checked it
			}
			want, err := netip.ParseAddrPort(u.Host)
			if err != nil {
				continue
			}
			takes := func(s actual.Socket) bool {
				return collide(want, s.Address) && !e.isOurs(s) && (closes == nil || !closes(s))
			}
			// A member that fails at every start listens for a moment, and its process may be
			// unknown to ss or to systemd then. Another program is in both lists.
			if !slices.ContainsFunc(e.Facts.EarlierSockets, takes) {
				continue
			}
			for _, s := range e.Facts.Sockets {
				if !takes(s) || reported[s.Address] {
					continue
				}
				reported[s.Address] = true
				e.portTaken(s)
			}
		}
		return nil
	}
}

func (e *Exam) portTaken(s actual.Socket) {
	const otherPort = "set another port for this host under server: in the inventory"
	by, fix := cmp.Or(s.Process, "an unknown process"), "stop that process and keep it from starting at boot, or "+otherPort
	if unit := e.Facts.SocketUnits[s.PID]; unit != "" {
		by += " of " + unit
		fix = otherPort + ", or stop that unit for good: " + diagnosis.DisableUnit(e.Name, unit).String()
	}
	e.coded(diagnosis.PortTaken, fmt.Sprintf("port %d on %s is used by %s", s.Address.Port(), s.Address.Addr(), by), fix)
}

// isOurs reports whether a socket belongs to the host's member.
func (e *Exam) isOurs(s actual.Socket) bool {
	if slices.Contains(e.Facts.Unit.MainPIDs, s.PID) {
		return true
	}
	// The kubelet may have started another process since.
	return e.Unit().IsPod() && e.Facts.Unit.Running() && strings.HasPrefix(s.Process, `("etcd"`)
}

// collide reports whether a process cannot listen on one address while another listens on the
// other.
func collide(a, b netip.AddrPort) bool {
	if a.Port() != b.Port() {
		return false
	}
	x, y := a.Addr().Unmap(), b.Addr().Unmap()
	return x == y || x.IsUnspecified() || y.IsUnspecified()
}
