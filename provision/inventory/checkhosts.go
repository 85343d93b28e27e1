package inventory

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

func (d *document) checkHosts(hosts []Host) {
	if d.bad["controllers"] || d.bad[""] {
		return
	}
	if len(hosts) == 0 {
		d.problem("controllers", "the list is empty", `write one "- ADDRESS" line for each machine`)
		return
	}
	for i, h := range hosts {
		field := element("controllers", i)
		if d.bad[field] {
			continue
		}
		d.checkMachineName(join(field, "name"), h.Name)
		d.checkHostAddresses(field, h, len(hosts) > 1)
		d.checkHostSSH(field, h.SSH)
		d.checkServer(join(field, "server"), h.Server)
	}
	d.checkDuplicates(hosts)
	d.checkClientAddresses(hosts)
	d.checkZones(hosts)
	d.checkForgottenAddresses(hosts)
	switch n := len(hosts); {
	case n%2 == 0:
		d.warn("controllers", fmt.Sprintf("a cluster of %d members tolerates the failure of %d, the same as a cluster of %d", n, (n-1)/2, n-1),
			"use an odd number of members")
	case n > manyVoters:
		d.warn("controllers", fmt.Sprintf("with %d members, every write waits for %d of them", n, n/2+1),
			fmt.Sprintf("use %d members or fewer", manyVoters))
	}
}

// checkForgottenAddresses warns of a member on the network of SSH when most members use another one.
func (d *document) checkForgottenAddresses(hosts []Host) {
	separate := slices.DeleteFunc(slices.Clone(hosts), func(h Host) bool { return h.InternalAddress == h.Address })
	for i, h := range hosts {
		field := element("controllers", i)
		if 2*len(separate) > len(hosts) && !d.bad[field] && d.fields[join(field, "internalAddress")] == nil {
			d.warn(field, fmt.Sprintf("has no internalAddress, unlike most controllers, so its member uses %s", printable(h.Address)),
				"write its internalAddress, even if that is the same address")
		}
	}
}

// checkZones warns of a zone whose failure costs the cluster its quorum.
func (d *document) checkZones(hosts []Host) {
	members := map[string]int{}
	for i, h := range hosts {
		if h.Zone == "" {
			continue
		}
		members[h.Zone]++
		if tolerated := (len(hosts) - 1) / 2; members[h.Zone] > 1 && members[h.Zone] == tolerated+1 {
			d.warn(join(element("controllers", i), "zone"), fmt.Sprintf("the cluster stops if zone %s fails: too many of its %d members are there", printable(h.Zone), len(hosts)),
				"distribute the members over three or more zones")
		}
	}
}

// checkSimulated reports hosts that are not on this machine.
func (d *document) checkSimulated(hosts []Host) {
	for i, h := range hosts {
		field := join(element("controllers", i), "address")
		if d.given(field) && addressFault(h.Address) == nil && !isLoopback(h.Address) {
			d.problem(field, fmt.Sprintf("%q is not on this machine", h.Address), "write a loopback address, or remove practice: true")
		}
	}
}

const writeInternal = "write for each host the address at which the other members reach it"

func (d *document) checkHostAddresses(field string, h Host, several bool) {
	address := join(field, "address")
	if h.Address == "" && !d.bad[address] {
		d.problem(address, "is missing", "write the IP address or the name of the machine")
	}
	internal := join(field, "internalAddress")
	forwarded := isLoopback(h.Address) && h.SSH.Port != 0
	if forwarded && several && !d.allowLoopback && d.fields[internal] == nil {
		d.problem(internal, fmt.Sprintf("is missing, and %q is a loopback address, which other members cannot reach", h.Address), writeInternal)
	}
	d.checkAddress(address, h.Address, several && !forwarded && !d.given(internal))
	d.checkAddress(internal, h.InternalAddress, several)
	d.checkAddress(join(field, "clientAddress"), h.ClientAddress, several)
}

// checkClientAddresses reports one that belongs to another member.
func (d *document) checkClientAddresses(hosts []Host) {
	for i, h := range hosts {
		field := join(element("controllers", i), "clientAddress")
		if !d.given(field) || isLoopback(h.ClientAddress) { // checkHostAddresses judges those
			continue
		}
		for j, other := range hosts {
			if ofEarlier := j < i && other.ClientAddress == h.ClientAddress; ofEarlier || j != i && other.InternalAddress == h.ClientAddress {
				d.problem(field, fmt.Sprintf("%q is already an address of %s", printable(h.ClientAddress), element("controllers", j)),
					"write an address of this host; the name of a load balancer belongs in pki.extraSANs")
				break
			}
		}
	}
}

// checkAddress reports an address that is none, or is the machine's own where
// there are several.
func (d *document) checkAddress(field, value string, several bool) {
	if !d.given(field) {
		return
	}
	fault := addressFault(value)
	if fault == nil && several && !d.allowLoopback && isLoopback(value) {
		fault = &addressProblem{"is a loopback address, which other members cannot reach", "write an address that every member can reach"}
		if strings.HasSuffix(field, ".clientAddress") {
			fault = &addressProblem{
				"is a loopback address, which clients on other machines cannot reach", "write an address that every client can reach",
			}
		}
	}
	if fault != nil {
		d.problem(field, fmt.Sprintf("%q %s", withoutUser(value), fault.text), fault.hint)
	}
}

// checkDuplicates reports names and addresses that two hosts share. Each is
// reported once, at the later host.
func (d *document) checkDuplicates(hosts []Host) {
	names, addresses, internal := map[string]int{}, map[string]int{}, map[string]int{}
	for i, h := range hosts {
		field := element("controllers", i)
		sharing := d.allowLoopback && isLoopback(h.InternalAddress)
		d.checkUnique(names, i, join(field, "name"), h.Name, "name")
		if sharing {
			d.checkSharedPorts(hosts, i)
			continue
		}
		earlier, shared := internal[h.InternalAddress]
		switch f := join(field, "internalAddress"); {
		case !d.checkUniqueIn("controllers", addresses, i, join(field, "address"), machineAt(h.Address, h.SSH), h.Address, "address"):
		case isLoopback(h.InternalAddress): // checkHostAddresses has reported it
		case shared && d.fields[f] == nil:
			d.problem(f, fmt.Sprintf("is missing, and %q is already the internal address of %s", printable(h.Address), element("controllers", earlier)), writeInternal)
		default:
			d.checkUnique(internal, i, f, h.InternalAddress, "internal address")
		}
		d.checkHostKeys(hosts, i)
	}
}

// checkHostKeys warns of a host whose SSH host key an earlier one has.
func (d *document) checkHostKeys(hosts []Host, i int) {
	h := hosts[i]
	j := slices.IndexFunc(hosts[:i], func(other Host) bool { return other.SSH.HostKey == h.SSH.HostKey })
	if h.SSH.HostKey != "" && j >= 0 {
		d.warn(join(element("controllers", i), "ssh.hostKey"), fmt.Sprintf("%s has the same host key, so both may be one machine", element("controllers", j)),
			"list each machine once; if they are clones, create new host keys with ssh-keygen -A")
	}
}

func (d *document) checkUnique(seen map[string]int, i int, field, value, what string) bool {
	return d.checkUniqueIn("controllers", seen, i, field, value, value, what)
}

// checkUniqueIn reports an element of a list whose key an earlier one has.
func (d *document) checkUniqueIn(list string, seen map[string]int, i int, field, key, value, what string) bool {
	if value == "" || d.bad[field] || d.bad[element(list, i)] {
		return true
	}
	if earlier, found := seen[key]; found {
		d.problem(field, fmt.Sprintf("%q is already the %s of %s", printable(value), what, element(list, earlier)), "write a different one")
		return false
	}
	seen[key] = i
	return true
}

// checkSharedPorts reports ports of host i that an earlier host on the same
// machine uses.
func (d *document) checkSharedPorts(hosts []Host, i int) {
	for j, earlier := range hosts[:i] {
		if !isLoopback(earlier.InternalAddress) {
			continue
		}
		used := map[int]bool{earlier.Server.ClientPort: true, earlier.Server.PeerPort: true, earlier.Server.MetricsPort: true}
		server := join(element("controllers", i), "server")
		for _, p := range []struct {
			name string
			port int
		}{
			{"clientPort", hosts[i].Server.ClientPort},
			{"peerPort", hosts[i].Server.PeerPort},
			{"metricsPort", hosts[i].Server.MetricsPort},
		} {
			if used[p.port] {
				d.problem(join(server, p.name), fmt.Sprintf("%d is already used by controllers[%d] on the same machine", p.port, j), "write a different port")
			}
		}
	}
}

// addressProblem says what is wrong with an address and what to write.
type addressProblem struct{ text, hint string }

// hostName is a DNS name or an alias of the SSH configuration; its length is checked apart.
var hostName = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?)*$`)

const maxHostName = 253

// addressFault returns what keeps s from being the IP address or DNS name of
// one machine, or nil.
func addressFault(s string) *addressProblem {
	const plain = "write only the IP address or the name"
	if ip, err := netip.ParseAddr(s); err == nil {
		return ipFault(ip)
	}
	switch {
	case strings.Contains(s, "://"):
		return &addressProblem{"is a URL", plain}
	case strings.Contains(s, "@"):
		return &addressProblem{"contains a user name", "write only the address, and the user as ssh: {user: NAME}"}
	case isPrefix(s):
		return &addressProblem{"is a network, not a machine", "write the address of one machine, without /"}
	case hasPort(s):
		return &addressProblem{"contains a port", "write only the address, and the port as ssh: {port: N} or server: {clientPort: N}"}
	case strings.HasPrefix(s, "[") && strings.HasSuffix(s, "]"):
		return &addressProblem{"is in brackets", "write the IPv6 address without brackets"}
	case strings.Count(s, ":") > 1:
		return &addressProblem{"is not an IPv6 address", "write eight groups or ::, without a port; the port belongs in ssh: {port: N}"}
	case !isASCII(s):
		return &addressProblem{"is not ASCII", "write the IP address, or the name in its xn-- form"}
	case len(s) > maxHostName || !hostName.MatchString(strings.ToLower(s)):
		return &addressProblem{"is neither an IP address nor a DNS name", plain}
	case looksNumeric(s):
		return &addressProblem{"is not an IPv4 address", "write four numbers from 0 to 255, without leading zeros"}
	}
	return nil
}

// withoutUser returns an address fit for a message: what stands before an @
// may be a password.
func withoutUser(address string) string {
	if _, host, ok := strings.CutLast(address, "@"); ok {
		address = "...@" + host
	}
	return printable(address)
}

func ipFault(ip netip.Addr) *addressProblem {
	const other = "write the address of one machine"
	switch {
	case ip.Zone() != "":
		return &addressProblem{"has a zone, which is valid only on one machine", "write an address without %zone"}
	case ip.Is4In6():
		return &addressProblem{"is an IPv4 address written as IPv6", "write " + ip.Unmap().String()}
	case ip.IsUnspecified():
		return &addressProblem{"means every address of a machine, not one", other}
	case ip.IsMulticast() || ip == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return &addressProblem{"is a multicast or broadcast address", other}
	}
	return nil
}

func isPrefix(s string) bool {
	if _, err := netip.ParsePrefix(s); err == nil {
		return true
	}
	return false
}

func hasPort(s string) bool {
	host, port, err := net.SplitHostPort(s)
	return err == nil && host != "" && port != ""
}

func isASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r > '~' })
}

// looksNumeric says that the last label is a number, which no DNS name ends
// in: it is an IPv4 address gone wrong.
func looksNumeric(s string) bool {
	last := s[strings.LastIndexByte(s, '.')+1:]
	return strings.Trim(last, "0123456789") == ""
}

// isLoopback expects the canonical spelling.
func isLoopback(address string) bool {
	if ip, err := netip.ParseAddr(address); err == nil {
		return ip.Unmap().IsLoopback()
	}
	return address == "localhost" || strings.HasSuffix(address, ".localhost")
}
