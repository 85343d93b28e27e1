package evidence

import (
	"cmp"
	"context"
	"errors"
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
		return seen.Hosts[i].Running && through(c.hosts[i]).listens(ctx, seen.Hosts[i].InstalledPeerURL) == nil
	}
	open := make([]bool, len(c.hosts))
	c.each(func(h *Host, _ *OfHost) { i := slices.Index(c.hosts, h); open[i] = listens(i) })
	c.each(func(from *Host, to *OfHost) {
		i := slices.Index(c.hosts, from)
		if !open[i] {
			return
		}
		var names []string
		var failed error
		for j, other := range seen.Hosts {
			if i == j || !open[j] || !suspect(seen.Hosts[i]) && !suspect(other) {
				continue
			}
			// Twice, and the port is checked again: a member that fails at start listens for a moment.
			closed := func() bool {
				err := through(from).listens(ctx, other.InstalledPeerURL)
				if errors.As(err, new(absence)) || errors.Is(err, errNoConnection) {
					return listens(j)
				}
				failed = cmp.Or(failed, err)
				return false
			}
			if first := closed(); first && closed() {
				names = append(names, other.Name)
			}
		}
		to.Closed = readingOf(names, failed)
	})
}
