package diagnosis

import (
	"fmt"
	"net"
	"slices"
)

// PathFault is why a machine cannot use a port of a member.
type PathFault string

// The faults of a path.
const (
	NoSuchName       PathFault = "no such name"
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
}

// Cause says what is wrong with the path.
func (p Path) Cause() string {
	name, _, _ := net.SplitHostPort(p.Address)
	switch p.Fault {
	case NoSuchName:
		return "neither /etc/hosts nor DNS has the name " + name + " there"
	case NameForLoopback:
		return fmt.Sprintf("the name %s is the loopback address %s there", name, p.Detail)
	case LargePacketsLost:
		return "a connection to " + p.Address + " opens, and large packets are lost"
	case WrongMachine:
		return "another machine answers at " + p.Address + ", " + p.Detail
	case Refused:
		return "something on the way refuses the connection, although the port is open on " + p.To
	}
	return p.Detail
}

// Fix says how to repair the path.
func (p Path) Fix() string {
	name, _, _ := net.SplitHostPort(p.Address)
	switch p.Fault {
	case NoSuchName, NameForLoopback:
		return fmt.Sprintf("give %s the address of %s in DNS, or in /etc/hosts of every machine (musterd uses no other source, such as mDNS), or set internalAddress to an IP address", name, p.To)
	case LargePacketsLost:
		return "give the interfaces the smallest MTU of the path between the hosts: 28 more (48 with IPv6) than the largest SIZE that passes with ping -M do -s SIZE " + name
	case WrongMachine:
		return "correct internalAddress of " + p.To + " in the inventory, or what leads there: DNS, /etc/hosts or a rule for NAT"
	case Refused:
		return OpenPort(p.To, p.Address) + "; `ip route get` on the machine that connects shows whether it has a route"
	}
	return OpenPort(p.To, p.Address)
}

func (d *diagnosis) closedPorts() {
	for _, h := range d.hosts {
		for _, to := range d.only(func(to host) bool { return slices.Contains(h.Closed, to.Name) }) {
			f := Finding{
				Where: h.Name + " -> " + to.Name, Code: PortClosed, Needs: Network, Next: status,
				What:   fmt.Sprintf("%s listens at %s, but %s cannot connect to it", to.Name, to.InstalledPeerURL, h.Name),
				Remedy: "allow these connections in the firewalls on and between the hosts, and check internalAddress in the inventory",
			}
			if at := slices.IndexFunc(h.Paths, func(p Path) bool { return p.To == to.Name }); at >= 0 {
				f.What, f.Remedy = f.What+": "+h.Paths[at].Cause(), h.Paths[at].Fix()
			}
			d.add(f)
		}
	}
}
