// Package firewall tries the paths between machines before their members run: the names, the ports, and
// large packets. It creates no file on a host.
package firewall

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/evidence"
	"muster/provision/observed"
	"muster/provision/preflight"
	"muster/provision/remote"
)

// route is the way from a machine to a port of a member.
type route struct {
	from, to *engine.Host
	port     string // "peer" or "client"
	address  string
	// needed is false for the client port between members, which work without it.
	needed bool
	// cause and fix are empty if the route is open, or unknown.
	cause, fix string
	// unnamed reports that the name of the host is the cause.
	unnamed bool
}

// Check tries the ports of the members from each other and from the machines with a kube-apiserver.
// Only routes from and to new members count, so that a partition prevents no repair. The error is a
// *preflight.Error.
func Check(ctx context.Context, members, apiServers []*engine.Host, isNew func(*engine.Host) bool) error {
	routes := routesOf(members, apiServers, isNew)
	if len(routes) == 0 {
		return nil
	}
	proposals := make([]alternatives, len(members))
	var wg sync.WaitGroup
	for i, h := range members {
		wg.Go(func() {
			toHost := slices.DeleteFunc(slices.Clone(routes), func(r *route) bool { return r.to != h })
			tryAll(ctx, h, toHost, isNew(h))
			if slices.ContainsFunc(toHost, func(r *route) bool { return r.cause != "" && r.needed }) {
				proposals[i] = otherAddresses(ctx, h, members, toHost)
			}
		})
	}
	wg.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return report(slices.DeleteFunc(routes, func(r *route) bool { return r.cause == "" }), func(h *engine.Host) alternatives { return proposals[slices.Index(members, h)] })
}

func tryAll(ctx context.Context, to *engine.Host, routes []*route, standsIn bool) {
	echoes := false
	if standsIn && !to.Facts.Unit.Running() {
		addresses := []string{addressOf(to.PeerListenURL())}
		for _, u := range to.ClientListenURLs() {
			addresses = append(addresses, addressOf(u))
		}
		var stop func()
		echoes, stop = standIn(ctx, to, addresses...)
		defer stop()
	}
	var tries sync.WaitGroup
	for _, r := range routes {
		tries.Go(func() { r.try(ctx, echoes) })
	}
	tries.Wait()
}

func (r *route) try(ctx context.Context, echoes bool) {
	from := r.from.Remote
	if r.from.Controller() == r.to {
		from = r.to.Remote
	}
	closed, err := evidence.TryPath(ctx, from, evidence.Port{
		Name: r.to.Name, Address: r.address, Host: r.to.Remote, Networked: len(r.to.Facts.Network.Addresses) > 0,
		Echoes: echoes, Serves: r.port == "peer" && r.to.Facts.Unit.Running() && !r.from.Facts.Unit.Running(), // status reports on two members that run
	})
	if closed != nil {
		r.cause, r.fix = closed.Cause(), closed.Fix()
		r.unnamed = closed.Fault == diagnosis.NoSuchName || closed.Fault == diagnosis.NameForLoopback
	} else if errors.Is(err, remote.ErrNoForwarding) && len(r.from.Want.Units) == 0 { // preflight checks only members
		r.cause, r.fix = remote.ErrNoForwarding.Error(), "on "+r.from.Name+", "+hint.Of(remote.ErrNoForwarding)
	}
}

// alternatives is what the other addresses of a host have shown.
type alternatives struct {
	// working are those at which all machines that need it reach its peer port.
	working []string
	// fault is that of the first one, if none works.
	fault *diagnosis.Path
}

func otherAddresses(ctx context.Context, h *engine.Host, members []*engine.Host, routes []*route) (found alternatives) {
	candidates := slices.DeleteFunc(slices.Clone(h.Facts.Network.Addresses), func(a observed.InterfaceAddress) bool {
		return a.IP.String() == h.InternalAddress || slices.ContainsFunc(members, func(other *engine.Host) bool {
			return other != h && slices.ContainsFunc(other.Facts.Network.Addresses, func(b observed.InterfaceAddress) bool { return a.IP == b.IP })
		})
	})
	if len(candidates) == 0 || h.Facts.Unit.Running() {
		return found
	}
	port := strconv.Itoa(h.Server.PeerPort)
	echoes, stop := standIn(ctx, h, net.JoinHostPort(anyAddress, port))
	defer stop()
	if !echoes {
		return found
	}
	failed := make([]atomic.Pointer[diagnosis.Path], len(candidates))
	var tries sync.WaitGroup
	for i, a := range candidates {
		for _, r := range slices.DeleteFunc(slices.Clone(routes), func(r *route) bool { return !r.needed }) {
			tries.Go(func() {
				other := evidence.Port{Name: h.Name, Address: net.JoinHostPort(a.IP.String(), port), Host: h.Remote, Echoes: true}
				if closed, err := evidence.TryPath(ctx, r.from.Remote, other); closed != nil || err != nil {
					failed[i].Store(cmp.Or(closed, &diagnosis.Path{}))
				}
			})
		}
	}
	tries.Wait()
	for i, a := range candidates {
		if failed[i].Load() == nil {
			found.working = append(found.working, a.IP.String())
		}
	}
	if slices.Contains(found.working, h.Remote.Address()) {
		found.working = []string{h.Remote.Address()}
	} else if len(found.working) == 0 && failed[0].Load().Fault != "" {
		found.fault = failed[0].Load()
	}
	return found
}

// routesOf returns the routes to try.
func routesOf(members, apiServers []*engine.Host, isNew func(*engine.Host) bool) (routes []*route) {
	for _, to := range members {
		peer, client := addressOf(to.Want.Member.PeerURL), addressOf(to.Want.Member.ClientURL)
		others := slices.DeleteFunc(slices.Clone(members), func(h *engine.Host) bool { return h == to || !isNew(h) && !isNew(to) })
		for _, from := range others {
			routes = append(routes, &route{from: from, to: to, port: "peer", address: peer, needed: true})
		}
		for _, from := range others {
			routes = append(routes, &route{from: from, to: to, port: "client", address: client})
		}
		for _, from := range apiServers {
			if from.Remote != nil && isNew(to) {
				routes = append(routes, &route{from: from, to: to, port: "client", address: client, needed: true})
			}
		}
	}
	return routes
}

// report names each cause once for each port.
func report(closed []*route, proposalsFor func(*engine.Host) alternatives) error {
	found := &preflight.Error{InternalAddresses: map[string]string{}}
	for len(closed) > 0 {
		first, needed := closed[0], false
		var names []string
		closed = slices.DeleteFunc(closed, func(r *route) bool {
			same := r.address == first.address && r.cause == first.cause
			if same {
				names, needed = append(names, r.from.Name), needed || r.needed
			}
			return same
		})
		slices.Sort(names)
		text, fix := fmt.Sprintf("the %s port of %s cannot be reached from %s: %s", first.port, first.to.Name, strings.Join(slices.Compact(names), ", "), first.cause), first.fix
		switch other := proposalsFor(first.to); {
		case len(other.working) > 0:
			fix = "set internalAddress: " + strings.Join(other.working, " or ") + " for this host in the inventory, where all machines reach it; or " + fix
			if len(other.working) == 1 && first.to.Facts.Record.ClusterID == "" { // to move a member is the operator's decision
				found.InternalAddresses[first.to.Name] = other.working[0]
			}
		case other.fault != nil && first.unnamed: // the next run would find this
			text, fix = text+"; and at "+other.fault.Address+": "+other.fault.Cause(), fix+"; also "+other.fault.Fix()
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
