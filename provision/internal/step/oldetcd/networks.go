package oldetcd

import (
	"net/netip"
	"net/url"
	"slices"

	"muster/provision/internal/host/actual"
)

// Networks returns the addresses of an etcd that serves its peers and its clients on different ones.
// Both are empty if it does not. A name or a foreign address, which may be a load balancer, yields to
// the address that etcd listens on.
func Networks(e Etcd, host actual.Network) (peers, clients string) {
	peers = ownAddress(e.PeerURL(), e.URLs("listen-peer-urls"), host)
	clients = ownAddress(e.ClientURL(), e.URLs("listen-client-urls"), host)
	if peers == "" || clients == "" || peers == clients {
		return "", ""
	}
	return peers, clients
}

func ownAddress(advertised string, listening []string, host actual.Network) string {
	var bound []netip.Addr
	for _, u := range listening {
		bound = append(bound, addressIn(u))
	}
	isOwn := func(ip netip.Addr) bool {
		return !ip.IsLoopback() && slices.ContainsFunc(host.Local, func(p netip.Prefix) bool { return p.Contains(ip) })
	}
	ip := addressIn(advertised)
	if isOwn(ip) && (slices.Contains(bound, ip) || slices.ContainsFunc(bound, netip.Addr.IsUnspecified)) {
		return ip.String()
	}
	if at := slices.IndexFunc(bound, isOwn); at >= 0 {
		return bound[at].String()
	}
	return ""
}

// addressIn returns the zero address for a URL with a name.
func addressIn(text string) netip.Addr {
	u, err := url.Parse(text)
	if err != nil {
		return netip.Addr{}
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	return ip
}
