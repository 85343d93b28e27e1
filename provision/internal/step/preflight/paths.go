package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/install"
	"muster/provision/remote"
)

// Paths are the paths to the ports of members, from each other and from the machines with a kube-apiserver.
type Paths struct {
	Run                 *engine.Run
	Programs            install.Programs
	Members, APIServers []*engine.Host
	// IsNew selects the members from and to which the paths count, so that a partition prevents no repair.
	IsNew func(*engine.Host) bool
	// Unusable is what preflight.Name has found.
	Unusable Error
}

// route is the way from a machine to a port of a member.
type route struct {
	from, to *machine
	port     string // "peer" or "client"
	address  string
	// present is as in collector.Port.
	present string
	// needed is false for the client port between members, which work without it.
	needed bool
	// ofClient reports the route of a kube-apiserver.
	ofClient bool
	// cause and fix are empty if the route is open, or unknown.
	cause, fix string
	// unnamed reports that the name of the host is the cause.
	unnamed bool
}

// Check tries the paths, and other addresses where they fail. The error for closed paths is a *preflight.Error.
func (p Paths) Check(ctx context.Context) error {
	members := p.machines()
	routes := p.routes(members)
	if len(routes) > 0 {
		defer each(members, func(m *machine) { m.prober.Close() })
		if err := p.startProbes(ctx, members); err != nil {
			return err
		}
		each(routes, func(r *route) { r.try(ctx) })
	}
	each(members, func(m *machine) {
		closed := slices.ContainsFunc(routes, func(r *route) bool { return r.to == m && r.cause != "" && r.needed })
		// The candidates are for a member that has one address.
		if (closed || m.unusable != nil) && !m.Facts.Unit.Running() && m.ClientAddress == "" {
			m.candidates = candidatesOf(m, members)
		}
		if len(m.candidates) > 0 && len(routes) > 0 {
			m.standIn(ctx, fmt.Sprint(":", m.Server.PeerPort), fmt.Sprint(":", m.Server.ClientPort))
		}
	})
	each(members, func(m *machine) { tryCandidates(ctx, m, routes) })
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return report(members, slices.DeleteFunc(routes, func(r *route) bool { return r.cause == "" }))
}

func (p Paths) machines() (members []*machine) {
	for _, h := range p.Members {
		m := &machine{Host: h, prober: collector.Prober{Host: h.Remote}, guess: p.Unusable.InternalAddresses[h.Name]}
		m.prober.Source, _ = netip.ParseAddr(cmp.Or(m.guess, h.InternalAddress)) // a member with a name has none
		if at := slices.IndexFunc(p.Unusable.Problems, func(p Problem) bool { return p.Host == h.Name }); at >= 0 {
			m.unusable = &p.Unusable.Problems[at]
		}
		members = append(members, m)
	}
	return members
}

// startProbes fails only if a connection is lost. The probes start after the last upload, because their lifetime is limited.
func (p Paths) startProbes(ctx context.Context, members []*machine) error {
	if len(p.Unusable.Problems) == 0 { // the hosts copy at the addresses of the inventory
		p.Programs.Distribute(ctx, p.Run, p.Members, isClient)
	}
	commands := make([]remote.Command, len(members))
	err := p.Run.On(p.Members, func(h *engine.Host) error {
		i := slices.Index(p.Members, h)
		commands[i], members[i].failure = probeCommand(ctx, p.Programs, h)
		if errors.Is(members[i].failure, remote.ErrConnectionLost) {
			return members[i].failure
		}
		return nil
	})
	if err != nil {
		return err
	}
	each(members, func(m *machine) {
		if m.failure == nil {
			m.failure = m.prober.Start(commands[slices.Index(members, m)])
		}
		var addresses []string
		if p.IsNew(m.Host) && !m.Facts.Unit.Running() && m.unusable == nil {
			addresses = m.listenAddresses()
		}
		m.standIn(ctx, addresses...)
	})
	return nil
}

func (r *route) try(ctx context.Context) {
	if r.to.unusable != nil {
		return
	}
	closed, err := r.tryAt(ctx, r.address)
	if closed != nil && r.from == r.to && !r.ofClient && closed.Fault != diagnosis.WrongMachine {
		return // a member does not connect to itself; only muster asks it at that address
	}
	if closed != nil {
		r.cause, r.fix = closed.Cause(), closed.Fix()
		r.unnamed = slices.Contains([]diagnosis.PathFault{diagnosis.NoSuchName, diagnosis.NoNameServer, diagnosis.NameForLoopback}, closed.Fault)
	} else if errors.Is(err, remote.ErrNoForwarding) { // preflight checks only members
		r.cause, r.fix = remote.ErrNoForwarding.Error(), "on "+r.from.Name+", "+hint.Of(remote.ErrNoForwarding)
	}
}

// tryAt returns an error if the state of the path is unknown.
func (r *route) tryAt(ctx context.Context, address string) (*diagnosis.Path, error) {
	m, to := r.from, r.to
	serves := r.port == "peer" && r.to.Facts.Unit.Running() && !r.from.Facts.Unit.Running() // status reports on two members that run
	if err := cmp.Or(m.failure, to.failure); err != nil {
		return nil, err
	}
	closed, err := m.prober.TryPath(ctx, collector.Port{
		Name: to.Name, Address: address, Host: to.Remote, Networked: len(to.Facts.Network.Addresses) > 0, Echoes: to.echoes, Serves: serves, OfClient: r.ofClient,
		Present: r.present,
		SlowLookup: func(took time.Duration) {
			m.warn(fmt.Sprintf("the lookup of a member's name takes %v, which delays each new connection; remove name servers that do not answer from /etc/resolv.conf", took.Round(time.Second)))
		},
	})
	if err != nil && ctx.Err() == nil && !errors.Is(err, remote.ErrNoForwarding) {
		m.warn(fmt.Sprintf("the path to %s was not checked: %v", to.Name, err))
	}
	return closed, err
}

func (p Paths) routes(members []*machine) (routes []*route) {
	var callers []*machine
	for _, a := range p.APIServers {
		if at := slices.Index(p.Members, a.Controller()); at >= 0 {
			callers = append(callers, members[at])
		} else if a.Remote != nil {
			callers = append(callers, &machine{Host: a, prober: collector.Prober{Host: a.Remote}})
		}
	}
	for _, to := range members {
		peer, client := addressOf(to.Want.Member.PeerURL), addressOf(to.Want.Member.ClientURL)
		others := slices.DeleteFunc(slices.Clone(members), func(m *machine) bool { return m == to || (!p.IsNew(m.Host) && !p.IsNew(to.Host)) })
		peerNow, clientNow := to.presentAddress(to.Serving.PeerURL, peer), to.presentAddress(to.Serving.ClientURL, client)
		for _, from := range others {
			routes = append(routes, &route{from: from, to: to, port: "peer", address: peer, present: peerNow, needed: true})
		}
		for _, from := range others {
			routes = append(routes, &route{from: from, to: to, port: "client", address: client, present: clientNow})
		}
		if clientNow != "" {
			routes = append(routes, &route{from: to, to: to, port: "client", address: client, present: clientNow, needed: true})
		}
		for _, from := range callers {
			if p.IsNew(to.Host) {
				routes = append(routes, &route{from: from, to: to, port: "client", address: client, present: clientNow, needed: true, ofClient: true})
			}
		}
	}
	return routes
}

// presentAddress returns where the host reaches its running member, if that is to move from a URL to another address.
func (m *machine) presentAddress(serving, wanted string) string {
	present := addressOf(serving)
	if !m.Facts.Unit.Running() || present == wanted {
		return ""
	}
	name, port, err := net.SplitHostPort(present)
	if err == nil && net.ParseIP(name) == nil { // a member with a name listens on all addresses, and that name may be the wrong one
		return net.JoinHostPort("localhost", port)
	}
	return present
}

// report names each fix once for each port, with the cause that the first machine has seen.
func report(members []*machine, closed []*route) error {
	found := &Error{InternalAddresses: map[string]string{}, Interfaces: map[string]string{}}
	for _, m := range members {
		if m.failure != nil {
			m.Warn(fmt.Sprintf("the paths from and to this host were not checked: %v", m.failure))
		}
		if m.unusable == nil {
			continue
		}
		if proposal := m.propose(found); proposal != "" {
			found.Add(m.Name, m.unusable.Text, proposal)
		} else {
			text, fix := m.nextFault()
			found.Add(m.Name, m.unusable.Text+text, cmp.Or(fix, m.unusable.Hint))
		}
	}
	for len(closed) > 0 {
		first, needed := closed[0], false
		var names []string
		closed = slices.DeleteFunc(closed, func(r *route) bool {
			same := r.address == first.address && r.fix == first.fix
			if same {
				names, needed = append(names, r.from.Name), needed || r.needed
			}
			return same
		})
		slices.Sort(names)
		text, fix := fmt.Sprintf("the %s port of %s cannot be reached from %s: %s", first.port, first.to.Name, strings.Join(slices.Compact(names), ", "), first.cause), first.fix
		if proposal := first.to.propose(found); proposal != "" {
			fix = proposal + "; or " + fix
		} else if more, also := first.to.nextFault(); first.unnamed && more != "" {
			text, fix = text+more, fix+"; also "+also
		}
		if needed {
			found.Add(first.to.Name, text, fix)
		} else if !first.unnamed {
			first.to.Warn(text + "; " + fix)
		}
	}
	return found.OrNil()
}

func addressOf(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return text
	}
	return u.Host
}
