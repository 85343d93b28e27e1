package preflight

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/actual"
)

// candidate is another address that a member could have.
type candidate struct {
	// device is empty for an address or a name that no interface of the host has.
	address, device string
	// public reports an IP address that NAT leads to the host. A member can use it only by a name.
	public bool
	// works is true if all machines that need the member have reached it there. fault is nil then, or if that is unknown.
	works bool
	fault *diagnosis.Path
}

// candidatesOf returns the likeliest one first.
func candidatesOf(m *machine, members []*machine) (all []*candidate) {
	var others []actual.Network
	for _, other := range members {
		if other != m {
			others = append(others, other.Facts.Network)
		}
	}
	for _, a := range collector.MemberAddresses(m.Facts.Network, others) {
		if a.IP.String() != m.InternalAddress {
			all = append(all, &candidate{address: a.IP.String(), device: a.Interface})
		}
	}
	if at := slices.IndexFunc(all, func(c *candidate) bool { return c.address == m.guess }); at >= 0 {
		all[0], all[at] = all[at], all[0]
	} else if m.guess != "" {
		all = slices.Insert(all, 0, &candidate{address: m.guess})
	}
	login, err := netip.ParseAddr(m.Remote.Address())
	local := m.Facts.Network.Local
	behindNAT := err == nil && len(local) > 0 && !slices.ContainsFunc(local, func(p netip.Prefix) bool { return p.Contains(login) })
	if behindNAT && !login.IsLoopback() {
		all = append(all, &candidate{address: login.String(), public: true})
	}
	return all
}

// tryCandidates needs a stand-in on all addresses of the host. It ends as soon as the guess has worked.
func tryCandidates(ctx context.Context, to *machine, routes []*route) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	routes = slices.DeleteFunc(slices.Clone(routes), func(r *route) bool { return r.to != to || !r.needed })
	each(to.candidates, func(c *candidate) {
		var mu sync.Mutex
		c.works = true
		each(routes, func(r *route) {
			_, port, _ := net.SplitHostPort(r.address) // the inventory has checked it
			closed, err := r.tryAt(ctx, net.JoinHostPort(c.address, port))
			mu.Lock()
			defer mu.Unlock()
			c.works, c.fault = c.works && closed == nil && err == nil, cmp.Or(c.fault, closed)
		})
		if c.works && c.address == to.guess {
			cancel()
		}
	})
}

// best returns the candidates that work, or only the one that the operator most likely means.
func (m *machine) best() []*candidate {
	working := slices.DeleteFunc(slices.Clone(m.candidates), func(c *candidate) bool { return !c.works || c.public })
	for _, preferred := range []func(*candidate) bool{
		func(c *candidate) bool { return c.address == m.guess },
		func(c *candidate) bool { return c.address == m.Remote.Address() && m.InternalAddress == m.Address },
		func(c *candidate) bool {
			return strings.Contains(c.address, ":") == strings.Contains(m.InternalAddress, ":")
		},
	} {
		if slices.ContainsFunc(working, preferred) {
			working = slices.DeleteFunc(working, func(c *candidate) bool { return !preferred(c) })
		}
	}
	return working
}

// propose returns a hint with the addresses that work, or "". It offers a single one for the inventory.
func (m *machine) propose(found *Error) string {
	best := m.best()
	var addresses, devices []string
	for _, c := range best {
		addresses, devices = append(addresses, c.address), append(devices, cmp.Or(c.device, "all interfaces"))
	}
	if len(best) == 1 && m.Facts.Record.ClusterID == "" { // to move a member is the operator's decision
		found.InternalAddresses[m.Name], found.Interfaces[m.Name] = addresses[0], devices[0]
	}
	if len(best) > 0 {
		return fmt.Sprintf("set internalAddress: %s for this host in the inventory; all machines reach it there, on %s", strings.Join(addresses, " or "), strings.Join(devices, " or "))
	}
	if at := slices.IndexFunc(m.candidates, func(c *candidate) bool { return c.works }); at >= 0 {
		return m.byName(m.candidates[at])
	}
	return ""
}

func (m *machine) byName(public *candidate) string {
	return fmt.Sprintf("the other machines reach this host only at its public address, which a member can use by a name: write `%s %s` into /etc/hosts of every machine, "+
		"and `internalAddress: %[2]s` for this host into the inventory (a name in DNS works too); the member then listens on all interfaces", public.address, m.Name)
}

// nextFault returns what the next run would find at another address, and the fix. It prefers an address at which a connection has opened.
func (m *machine) nextFault() (text, fix string) {
	at := slices.IndexFunc(m.candidates, func(c *candidate) bool { return c.fault != nil && c.fault.Fault == diagnosis.LargePacketsLost })
	opens := at >= 0
	if !opens {
		at = slices.IndexFunc(m.candidates, func(c *candidate) bool { return c.fault != nil })
	}
	if at < 0 {
		return "", ""
	}
	c, last := m.candidates[at], m.candidates[len(m.candidates)-1]
	text, fix = "; and at "+c.fault.Address+": "+c.fault.Cause(), c.fault.Fix()
	switch {
	case opens && c.public:
		fix += "; also " + m.byName(c)
	case !opens && last != c && last.public && last.fault != nil:
		fix += "; if the hosts share no private network, " + last.fault.Fix()
	}
	return text, fix
}
