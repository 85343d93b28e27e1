package collector

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"muster/provision/internal/diagnosis"
	"muster/provision/onhost/pathprobe"
)

// doubtPeerPorts lets sshd open one connection between all members that serve, which is cheaper than the probe.
// It stores the positions of the hosts for each one that fails: those of the members may be older than a firewall rule.
func (c *reader) doubtPeerPorts(ctx context.Context, seen diagnosis.Evidence, doubted *sync.Map) bool {
	var found atomic.Bool
	var tries []func()
	for i := range seen.Hosts {
		for j := range seen.Hosts {
			from, to := seen.Hosts[i].Facts.OrZero(), seen.Hosts[j].Facts.OrZero()
			if i == j || !from.Running || !to.Running || to.InstalledPeerURL == "" {
				continue
			}
			tries = append(tries, func() {
				result, err := (&Prober{Host: c.hosts[i].Remote}).try(ctx, pathprobe.Try{Address: path.Base(to.InstalledPeerURL)})
				if err != nil || result.Outcome != pathprobe.Works {
					doubted.Store([2]int{i, j}, true)
					found.Store(true)
				}
			})
		}
	}
	together(tries...)
	return found.Load()
}

// listensForPeers asks the member's own host.
func listensForPeers(ctx context.Context, h *Host, seen *diagnosis.Host) bool {
	facts := seen.Facts.OrZero()
	if !facts.Running {
		return false
	}
	hasSocket := isBound(h.Facts, facts.InstalledPeerURL)
	err := through(h).listens(ctx, facts.InstalledPeerURL)
	if err != nil && seen.Serves() && hasSocket { // a firewall may refuse, or the member has just stopped
		return through(h).listens(ctx, h.Serving.ClientURL) == nil
	}
	return err == nil || (errors.Is(err, errNoConnection) && hasSocket) // a firewall can also drop the host's own packets
}

// findClosedPorts tries the peer ports between running members, if one of these does not serve, or a first try has failed.
func (c *reader) findClosedPorts(ctx context.Context, seen diagnosis.Evidence) {
	suspect := func(h diagnosis.Host) bool { return h.Facts.OrZero().Running && !h.Serves() }
	var doubted sync.Map
	if !slices.ContainsFunc(seen.Hosts, suspect) && (!c.o.Inspects || !c.doubtPeerPorts(ctx, seen, &doubted)) {
		return
	}
	listens := func(i int) bool { return listensForPeers(ctx, c.hosts[i], &seen.Hosts[i]) }
	open := make([]bool, len(c.hosts))
	c.each(func(h *Host, _ *diagnosis.Host) { i := slices.Index(c.hosts, h); open[i] = listens(i) })
	c.each(func(from *Host, to *diagnosis.Host) {
		i := slices.Index(c.hosts, from)
		if !open[i] {
			return
		}
		paths, errs := make([]*diagnosis.Path, len(c.hosts)), make([]error, len(c.hosts))
		var tries []func()
		var prober *Prober
		for j, other := range seen.Hosts {
			_, failed := doubted.Load([2]int{i, j})
			if i == j || !open[j] || !suspect(seen.Hosts[i]) && !suspect(other) && !failed {
				continue
			}
			port := Port{
				Name: other.Name, Address: path.Base(other.Facts.OrZero().InstalledPeerURL), Host: c.hosts[j].Remote,
				Networked: len(c.hosts[j].Facts.Network.Addresses) > 0,
				Serves:    !other.Starting() && !seen.Hosts[i].Starting(), Listens: failed,
			}
			tries = append(tries, func() {
				// The port is checked again: a member that fails at start listens for a moment.
				if paths[j], errs[j] = prober.TryPath(ctx, port); paths[j] != nil && !listens(j) {
					paths[j] = nil
				}
			})
		}
		if len(tries) > 0 {
			prober = installedProber(ctx, from, seen.Hosts[i].Facts.OrZero().InstalledPeerURL)
			defer prober.Close()
		}
		together(tries...)
		var closed []diagnosis.Path
		for _, p := range paths {
			if p != nil {
				closed = append(closed, *p)
			}
		}
		to.ClosedPaths = readingOf(closed, cmp.Or(errs...))
	})
}
