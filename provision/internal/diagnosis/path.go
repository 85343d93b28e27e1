package diagnosis

import (
	"fmt"
	"net"
	"slices"
	"strings"
)

// PathFault is why a machine cannot use a port of a member.
type PathFault string

// The faults of a path.
const (
	NoSuchName       PathFault = "no such name"
	NoNameServer     PathFault = "no name server"
	NameForLoopback  PathFault = "loopback"
	Refused          PathFault = "refused"
	Filtered         PathFault = "filtered"
	LargePacketsLost PathFault = "large packets lost"
	WrongMachine     PathFault = "wrong machine"
)

// Path is the way from a machine to a port of a member, if it does not work.
type Path struct {
	// To is the name of the host, and Address is as HOST:PORT.
	To, Address string
	Fault       PathFault
	// Detail is what the machine has seen: an error, or the address of the name.
	Detail string `json:",omitzero"`
	Route  Route  `json:",omitzero"`
}

// Cause says what is wrong with the path.
func (p Path) Cause() string { return p.symptom() + p.Route.String() }

func (p Path) symptom() string {
	name, _, _ := net.SplitHostPort(p.Address)
	switch p.Fault {
	case NoSuchName:
		return "neither /etc/hosts nor DNS has the name " + name + " there"
	case NoNameServer:
		return "/etc/hosts lacks the name " + name + " there, and no name server answers in time"
	case NameForLoopback:
		return fmt.Sprintf("the name %s is the loopback address %s there", name, p.Detail)
	case LargePacketsLost:
		return "a connection to " + p.Address + " opens, and large packets are lost"
	case WrongMachine:
		return "another machine answers at " + p.Address + ", " + p.Detail
	case Refused:
		return "something on the way refuses the connection, although the port is open on " + p.To + " (" + p.Detail + ")"
	}
	return p.Detail
}

// Fix says how to repair the path.
func (p Path) Fix() string {
	if fix, _ := p.Route.fix(p.Address); fix != "" {
		return fix
	}
	if p.Route.ForeignMAC { // some clouds answer for all neighbours
		return "if a second machine (" + p.Route.MAC + ") has the address of " + p.To + ", turn it off; otherwise " + p.fixOfSymptom()
	}
	return p.fixOfSymptom()
}

func (p Path) fixOfSymptom() string {
	name, _, _ := net.SplitHostPort(p.Address)
	switch p.Fault {
	case NoNameServer:
		return fmt.Sprintf("repair the name servers of /etc/resolv.conf, or give %s the address of %s in /etc/hosts of every machine", name, p.To)
	case NoSuchName, NameForLoopback:
		return fmt.Sprintf("give %s the address of %s in DNS, or in /etc/hosts of every machine (musterd uses no other source, such as mDNS), or set internalAddress to an IP address", name, p.To)
	case LargePacketsLost:
		return "give the interfaces the smallest MTU of the path between the hosts: 28 more (48 with IPv6) than the largest SIZE that passes with ping -M do -s SIZE " + name
	case WrongMachine:
		return "correct internalAddress of " + p.To + " in the inventory, or what leads there: DNS, /etc/hosts or a rule for NAT"
	}
	return OpenPort(p.To, p.Address)
}

// closedPath is the finding about one direction between two hosts.
type closedPath struct {
	Finding
	from, to string
	weight   int
}

func closedPaths(c *cluster) (all []closedPath) {
	for _, h := range c.examined {
		paths, ok := h.ClosedPaths.Get()
		if !ok || h.LostAddress != "" {
			continue
		}
		for _, p := range paths {
			to, examined := c.named(p.To).withFacts()
			if !examined || to.LostAddress != "" {
				continue
			}
			f := Finding{Where: h.Name + " -> " + to.Name, Code: PortClosed, Needs: Network, Next: status, Remedy: p.Fix()}
			f.What = fmt.Sprintf("%s listens at %s, but %s cannot connect to it", to.Name, to.InstalledPeerURL, h.Name)
			if h.Serves() && to.Serves() { // over connections that are older than the fault
				f.Warning = true
				f.What = fmt.Sprintf("%s can open no new connection to %s at %s, which it needs after a restart", h.Name, to.Name, to.InstalledPeerURL)
			}
			f.What += ": " + p.Cause()
			_, weight := p.Route.fix(p.Address)
			all = append(all, closedPath{f, h.Name, to.Name, weight})
		}
	}
	return all
}

// closedPorts gives one finding for all paths that have one host in common, with the best explanation among them.
func closedPorts(c *cluster) (found Findings) {
	paths := closedPaths(c)
	for _, h := range c.hosts {
		if len(paths) < 2 || slices.ContainsFunc(paths, func(closed closedPath) bool { return closed.from != h.Name && closed.to != h.Name }) {
			continue
		}
		// A wrong route is that of the common host, and so is a closed firewall.
		rank := func(closed closedPath) int {
			if (closed.weight > 0) == (closed.from == h.Name) {
				return 2*closed.weight + 1
			}
			return 2 * closed.weight
		}
		best := slices.MaxFunc(paths, func(a, b closedPath) int { return rank(a) - rank(b) })
		var others []string
		for _, closed := range paths {
			if closed.Where != best.Where {
				others = append(others, closed.Where)
			}
		}
		best.What += "; also closed: " + strings.Join(others, ", ")
		paths = []closedPath{best}
	}
	for _, closed := range paths {
		found = append(found, closed.Finding)
	}
	return found
}
