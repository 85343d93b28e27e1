package diagnosis

import (
	"cmp"
	"net"
	"regexp"
)

// Route is what the kernel of a machine says about an address. It is zero if the kernel was not asked.
type Route struct {
	// Error says why there is no route.
	Error               string `json:",omitzero"`
	Device, Via, Source string `json:",omitzero"`
	// MAC is that of the first hop. Silent reports that no machine has answered for that hop.
	MAC    string `json:",omitzero"`
	Silent bool   `json:",omitzero"`
	// IsOwn reports that this machine has the address of the other one, and ForeignMAC that the other one lacks MAC.
	IsOwn, ForeignMAC bool `json:",omitzero"`
}

var containerInterface = regexp.MustCompile(`^(docker|br-[0-9a-f]{12}|podman\d|nerdctl|cni|cbr0|virbr|lx[cd]br|flannel|cali|cilium|tunl0|weave|kube-|nodelocaldns|antrea-|ovn0|ovn-k8s|kilo)|\.cali(co)?$`)

// IsContainerInterface reports an interface that Kubernetes or a container runtime creates.
func IsContainerInterface(name string) bool { return containerInterface.MatchString(name) }

// String continues a sentence about a failed connection.
func (r Route) String() string {
	switch {
	case r.Error != "":
		return " (the kernel has no route: " + r.Error + ")"
	case r.Device == "":
		return ""
	}
	text := " (route: dev " + r.Device
	if r.Via != "" {
		text += " via " + r.Via
	}
	text += " src " + r.Source
	switch {
	case r.IsOwn:
		text += ", so this machine has that address itself"
	case r.Silent:
		text += ", where no neighbour answers"
	case r.ForeignMAC:
		text += ", to the neighbour " + r.MAC + ", which is no interface of that host"
	}
	return text + ")"
}

// fix returns "" unless the route explains a failed connection to an address. The weight is higher for a surer cause.
func (r Route) fix(address string) (text string, weight int) {
	const likely, sure = 1, 2
	name, _, _ := net.SplitHostPort(address)
	switch {
	case r.Error != "":
		return "give the machine that connects a route to " + name + ", or delete the route or rule that blocks it (ip route, ip rule)", sure
	case r.IsOwn:
		return "two machines have the address " + name + ": take it from the one that connects", sure
	case IsContainerInterface(r.Device):
		return "the container network " + r.Device + " has taken the route to " + name + ": delete that network, or give it other addresses", sure
	case r.Silent:
		return "check that " + r.Device + " is the right interface, and that " + cmp.Or(r.Via, name) + " is up on that network", likely
	}
	return "", 0
}
