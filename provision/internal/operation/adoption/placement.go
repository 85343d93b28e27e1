package adoption

import (
	"context"
	"net"
	"net/url"
	"slices"
	"strings"

	"muster/provision/internal/engine"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/remote"
)

func hostIn(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return strings.ToLower(u.Hostname())
}

func isWithin(name, dir string) bool { return strings.HasPrefix(name+"/", dir+"/") }

// isExternal reports whether other machines can use a name or an address.
func isExternal(host string) bool {
	ip := net.ParseIP(host)
	return host != "" && host != "localhost" && !ip.IsLoopback() && !ip.IsUnspecified()
}

func (o *Old) listensEverywhere() bool {
	return slices.ContainsFunc(o.URLs("listen-client-urls"), func(u string) bool { return net.ParseIP(hostIn(u)).IsUnspecified() })
}

// InternalAddress returns the address of a new member without a client address. If clients and peers
// have different ones, that of the clients stays. The workstation reaches the host at sshAddress.
func (o *Old) InternalAddress(sshAddress string) string {
	client, peer := hostIn(o.ClientURL()), hostIn(o.PeerURL())
	var candidates []string
	if client == peer || slices.Contains(o.URLs("listen-client-urls"), o.ClientURL()) {
		candidates = append(candidates, client)
	}
	for _, u := range o.URLs("listen-client-urls") {
		if strings.HasPrefix(u, "http") {
			candidates = append(candidates, hostIn(u))
		}
	}
	if o.listensEverywhere() && client == sshAddress {
		candidates = append(candidates, client)
	}
	if candidates = append(candidates, peer); o.listensEverywhere() {
		candidates = append(candidates, client, sshAddress)
	}
	if at := slices.IndexFunc(candidates, isExternal); at >= 0 {
		return candidates[at]
	}
	if net.ParseIP(client).IsLoopback() {
		return client
	}
	return "127.0.0.1"
}

// fits reports whether an entry of the inventory describes the member.
func (o *Old) fits(h *engine.Host, inPlace bool) bool {
	peers, clients := oldetcd.Networks(o.Etcd, h.Facts.Network)
	if !slices.Contains([]string{"", clients, hostIn(o.ClientURL()), o.InternalAddress(h.Address)}, h.ClientAddress) {
		return false
	}
	known := []string{hostIn(o.PeerURL())}
	if !inPlace {
		known = append(known, peers, hostIn(o.ClientURL()), o.InternalAddress(h.Address))
	}
	free := !inPlace && !isExternal(o.InternalAddress(h.Address)) // every member listens on loopback
	return h.Server.ClientPort == o.ClientPort() && h.Server.PeerPort == o.PeerPort() && (free || slices.Contains(known, h.InternalAddress))
}

// addressKeys returns the keys of the inventory with which fits holds.
func (o *Old) addressKeys(h *engine.Host) string {
	if peers, clients := oldetcd.Networks(o.Etcd, h.Facts.Network); clients != "" {
		return "internalAddress: " + peers + ", clientAddress: " + clients
	}
	if h.ClientAddress != "" {
		return "no clientAddress, internalAddress: " + o.InternalAddress(h.Address)
	}
	return "internalAddress: " + o.InternalAddress(h.Address)
}

// openScript sets the mode o+x on the directory $1 and its parents.
const openScript = `set -eu
dir=$1
while [ -n "$dir" ]; do
	mode=$(stat -L -c %a "$dir")
	case $mode in *[0246]) chmod "$((mode + 1))" "$dir" ;; esac
	dir=${dir%/*}
done`

// Prepare lets the new member reach its directory on the disk of the old one, and keeps the old unit
// from ever starting beside it.
func (a *Adoption) Prepare(ctx context.Context, h *engine.Host) error {
	old := a.olds[h.Name]
	if old == nil || h.Facts.Adoption.Done {
		return nil
	}
	if dir := old.closedDir; dir != "" {
		if err := h.ChangeByScript(ctx, "allowed other users to pass through "+dir, remote.Command{Label: "open " + dir, Script: openScript, Args: []string{dir}}); err != nil {
			return err
		}
	}
	if old.Unit == "" {
		return nil
	}
	return oldetcd.GuardOldData(ctx, h, old.Unit)
}
