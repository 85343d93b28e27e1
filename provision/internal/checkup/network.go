package checkup

import (
	"context"
	"slices"
	"sync"

	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/membership"
)

// findClosedPorts tries the peer ports between running members, unless all of these serve.
func (c *checkup) findClosedPorts(ctx context.Context) {
	hosts := c.Observation.Hosts
	open := make([]bool, len(hosts))
	listens := func(i int) bool { return membership.IsListening(ctx, c.hosts[i], hosts[i].InstalledPeerURL) }
	suspect := func(i int) bool { return hosts[i].Running && !hosts[i].Member.Serves }
	if !slices.ContainsFunc(hosts, func(h diagnosis.Host) bool { return h.Running && !h.Member.Serves }) {
		return
	}
	c.each(func(i int, _ *engine.Host) { open[i] = hosts[i].Running && listens(i) })
	c.each(func(i int, from *engine.Host) {
		for j := range hosts {
			if i == j || !open[i] || !open[j] || !suspect(i) && !suspect(j) {
				continue
			}
			// Twice, and the port is checked again: a member that fails at start listens for a moment.
			closed := func() bool { return !membership.IsListening(ctx, from, hosts[j].InstalledPeerURL) && listens(j) }
			if first := closed(); first && closed() {
				hosts[i].Closed = append(hosts[i].Closed, hosts[j].Name)
			}
		}
	})
}

// findLeftBehind asks, from one host, at the addresses of the members of replaced clusters.
func (c *checkup) findLeftBehind(ctx context.Context) {
	at := slices.IndexFunc(c.Observation.Hosts, func(h diagnosis.Host) bool { return h.Unreachable == "" })
	if at < 0 || c.client == nil {
		return
	}
	from := c.hosts[at]
	running := make([]bool, len(c.Ledger.LeftBehind))
	var all sync.WaitGroup
	for i, old := range c.Ledger.LeftBehind {
		if slices.ContainsFunc(c.hosts, func(h *engine.Host) bool { return h.Want.Member.ClientURL == old.ClientURL }) {
			continue // the host is examined like any other
		}
		all.Go(func() {
			status := c.statusAt(ctx, from, old.ClientURL)
			running[i] = status != nil && hexID(status.Header.ClusterId) == old.ClusterID && old.ClusterID != c.Ledger.ClusterID
		})
	}
	all.Wait()
	for i, old := range c.Ledger.LeftBehind {
		if running[i] {
			c.LeftBehind = append(c.LeftBehind, diagnosis.LeftBehind{Name: old.Name, ClientURL: old.ClientURL, ClusterID: old.ClusterID})
		}
	}
}
