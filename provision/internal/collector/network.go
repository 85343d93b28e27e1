package collector

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"

	"muster/provision/internal/diagnosis"
)

// findClosedPorts tries the peer ports between running members, unless all of these serve.
func (c *reader) findClosedPorts(ctx context.Context, seen *Result) {
	suspect := func(h diagnosis.Host) bool { return h.Running && !h.Member.Serves }
	if !slices.ContainsFunc(seen.Hosts, suspect) {
		return
	}
	listens := func(i int) bool {
		if !seen.Hosts[i].Running {
			return false
		}
		at := seen.Hosts[i].InstalledPeerURL
		err := through(c.hosts[i]).listens(ctx, at)
		return err == nil || (errors.Is(err, errNoConnection) && isBound(c.hosts[i].Facts, at)) // a firewall can also drop the host's own packets
	}
	open := make([]bool, len(c.hosts))
	c.each(func(h *Host, _ *HostReadings) { i := slices.Index(c.hosts, h); open[i] = listens(i) })
	c.each(func(from *Host, to *HostReadings) {
		i := slices.Index(c.hosts, from)
		if !open[i] {
			return
		}
		paths, errs := make([]*diagnosis.Path, len(c.hosts)), make([]error, len(c.hosts))
		var tries []func()
		var prober *Prober
		for j, other := range seen.Hosts {
			if i == j || !open[j] || !suspect(seen.Hosts[i]) && !suspect(other) {
				continue
			}
			port := Port{
				Name: other.Name, Address: path.Base(other.InstalledPeerURL), Host: c.hosts[j].Remote, Networked: len(c.hosts[j].Facts.Network.Addresses) > 0,
				Serves: !other.Starting && !seen.Hosts[i].Starting,
			}
			tries = append(tries, func() {
				// The port is checked again: a member that fails at start listens for a moment.
				if paths[j], errs[j] = prober.TryPath(ctx, port); paths[j] != nil && !listens(j) {
					paths[j] = nil
				}
			})
		}
		if len(tries) > 0 {
			prober = installedProber(ctx, from, seen.Hosts[i].InstalledPeerURL)
			defer prober.Close()
		}
		together(tries...)
		var names []string
		for _, p := range paths {
			if p != nil {
				names, to.Paths = append(names, p.To), append(to.Paths, *p)
			}
		}
		to.Closed = readingOf(names, cmp.Or(errs...))
	})
}
