package collector

import (
	"net"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"muster/provision/inventory"
)

// The flags with the stores of a kube-apiserver.
const (
	serversFlag   = "etcd-servers"
	overridesFlag = "etcd-servers-overrides"
)

// Succession says which members the kube-apiservers are to use after an operation.
type Succession struct {
	Staying []inventory.Host
	// Leaving are members that are removed, and the former addresses of members that get new ones.
	Leaving []inventory.Host
	// WasAlone reports that the cluster had one member, so a list with only that one was complete.
	WasAlone bool
}

// HostAt describes a member of which only the name and the client URL are known.
func HostAt(name, clientURL string) inventory.Host {
	h := inventory.Host{Name: name}
	if u, err := url.Parse(clientURL); err == nil {
		h.Address, h.InternalAddress = u.Hostname(), u.Hostname()
		h.Server.ClientPort, _ = strconv.Atoi(u.Port()) //nolint:errcheck // without a port it matches no address
	}
	return h
}

// StoreRole says what an address in the list of a kube-apiserver is.
type StoreRole int

// The roles. OtherStore can be a load balancer, another name of a member, or another cluster.
const (
	OtherStore StoreRole = iota
	StayingMember
	LeavingMember
	FormerMember
)

// Store is one address in such a list.
type Store struct {
	URL  string
	Role StoreRole
	// Member is set for one that stays or leaves.
	Member inventory.Host
}

// Address is the URL as HOST:PORT.
func (s Store) Address() string { return path.Base(s.URL) }

// isLoopback is false for a member that advertises such an address.
func (s Store) isLoopback() bool {
	host, _, err := net.SplitHostPort(s.Address())
	return err == nil && (host == "localhost" || net.ParseIP(host).IsLoopback()) && (s.Member.Address == "" || s.Address() != path.Base(s.Member.ClientURL()))
}

// StoreList is --etcd-servers, or the part of --etcd-servers-overrides for one resource.
type StoreList struct {
	// Resource is as in the flag, such as "/events"; empty for --etcd-servers.
	Resource string
	Have     []Store
	// Want are the URLs that it should have.
	Want []string
}

// URLs returns those that it has.
func (l StoreList) URLs() (urls []string) {
	for _, s := range l.Have {
		urls = append(urls, s.URL)
	}
	return urls
}

// Outdated reports whether the list should be another one.
func (l StoreList) Outdated() bool { return !slices.Equal(l.URLs(), l.Want) }

func (l StoreList) has(roles ...StoreRole) bool {
	return slices.ContainsFunc(l.Have, func(s Store) bool { return slices.Contains(roles, s.Role) })
}

// isChosen reports a list that a person has made with a purpose: it has a load balancer or loopback.
func (l StoreList) isChosen() bool {
	return l.has(OtherStore) || slices.ContainsFunc(l.Have, func(s Store) bool { return s.Role != FormerMember && s.isLoopback() })
}

// storeLists returns all lists of a kube-apiserver, with Want as they are.
func (p Component) storeLists() (lists []StoreList) {
	add := func(resource string, urls []string) {
		l := StoreList{Resource: resource, Want: urls}
		for _, text := range urls {
			l.Have = append(l.Have, Store{URL: text})
		}
		lists = append(lists, l)
	}
	add("", p.values(serversFlag))
	for _, override := range p.values(overridesFlag) {
		resource, servers, _ := strings.Cut(override, "#")
		add(resource, strings.Split(servers, ";"))
	}
	return lists
}

// IsFor reports whether the inventory says that the cluster stores what the list is for.
func (l StoreList) IsFor(cluster *inventory.Cluster) bool {
	if len(cluster.Resources()) == 0 {
		return l.Resource == ""
	}
	return slices.Contains(cluster.Resources(), strings.TrimPrefix(l.Resource, "/"))
}

// findMembers gives a role to the addresses of the members that stay or leave.
func (l StoreList) findMembers(members Succession, machine string) {
	for i, s := range l.Have {
		is := func(h inventory.Host) bool { return isAddressOf(h, s.Address(), machine) }
		// A member that moves to a private network may keep its former address for SSH.
		left := slices.ContainsFunc(members.Leaving, func(h inventory.Host) bool { return path.Base(h.ClientURL()) == s.Address() })
		if at := slices.IndexFunc(members.Staying, is); at >= 0 && !left {
			l.Have[i].Role, l.Have[i].Member = StayingMember, members.Staying[at]
		} else if at := slices.IndexFunc(members.Leaving, is); at >= 0 {
			l.Have[i].Role, l.Have[i].Member = LeavingMember, members.Leaving[at]
		}
	}
}

// wanted returns the list without the members that are gone, and with those that it lacks. The addresses
// that stay keep their order and spelling. A list with only the member of its own machine follows that one.
func (l StoreList) wanted(members Succession, machine string) (urls []string) {
	if !l.has(StayingMember, LeavingMember, FormerMember) {
		return l.URLs()
	}
	var named []string
	local, loopback := true, false
	for _, s := range l.Have {
		if s.Role == OtherStore || s.Role == StayingMember {
			urls, named = append(urls, s.URL), append(named, s.Member.Name)
		}
		loopback = loopback || s.isLoopback()
		local = local && (s.Role == FormerMember && s.isLoopback() || s.Member.Name == machine)
	}
	needed := members.Staying
	if own := slices.IndexFunc(needed, func(h inventory.Host) bool { return h.Name == machine }); own >= 0 && local && (loopback || !members.WasAlone) {
		if needed = []inventory.Host{needed[own]}; loopback {
			needed[0].ClientAddress = "127.0.0.1"
		}
	}
	for _, h := range needed {
		if !slices.Contains(named, h.Name) {
			urls = append(urls, h.ClientURL())
		}
	}
	return urls
}

// storeFlags returns the values of the flags for some lists, by the name of the flag.
func storeFlags(lists []StoreList, urls func(StoreList) []string) map[string]string {
	flags := map[string]string{}
	for _, l := range lists {
		if l.Resource == "" {
			flags[serversFlag] = strings.Join(urls(l), ",")
		} else {
			flags[overridesFlag] = strings.TrimPrefix(flags[overridesFlag]+","+l.Resource+"#"+strings.Join(urls(l), ";"), ",")
		}
	}
	return flags
}

func isAddressOf(h inventory.Host, address, machine string) bool {
	if address == path.Base(h.ClientURL()) {
		return true
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil || port != strconv.Itoa(h.Server.ClientPort) {
		return false
	}
	if host == "localhost" || net.ParseIP(host).IsLoopback() {
		return h.Name == machine
	}
	listensElsewhere := host == h.InternalAddress && net.ParseIP(h.ClientAddress) != nil
	if listensElsewhere && net.ParseIP(host) != nil {
		return false
	}
	return host == h.Address || host == h.Name || strings.HasPrefix(host, h.Name+".")
}
