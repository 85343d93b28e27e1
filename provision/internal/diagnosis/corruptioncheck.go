package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
)

// etcd's initial corruption check ends a member whose hash differs from that of any running peer. It has no majority rule,
// so the member that exits is often a healthy one.

// refusedBeside reports whether the member of a host exits at its start because of the hash of a peer.
func (h host) refusedBeside(peer host) bool {
	url := peer.PeerURL
	if facts, ok := peer.Facts.Get(); ok {
		url = cmp.Or(facts.InstalledPeerURL, url)
	}
	return !h.Serves() && slices.Contains(h.lastRun().DiffersFrom, url)
}

func (h host) differsFrom(peer host) bool {
	return h.hashDiffers(peer) || h.refusedBeside(peer) || peer.refusedBeside(h)
}

// refusedStarts names the corrupt members if that check has ended a member. It returns false if the check has ended none.
func refusedStarts(c *cluster) (found Findings, hasEnded bool) {
	refused := only(c.hosts, func(h host) bool { return slices.ContainsFunc(c.hosts, h.refusedBeside) })
	if len(refused) == 0 {
		return nil, false
	}
	// A member that a majority contradicts is corrupt, provided that the others agree among themselves.
	corrupt := only(c.hosts, func(h host) bool { return len(only(c.hosts, h.differsFrom)) >= c.quorum() })
	healthy := only(c.hosts, func(h host) bool { return len(only(c.hosts, h.differsFrom)) < c.quorum() })
	healthyDiffer := slices.ContainsFunc(healthy, func(h host) bool { return slices.ContainsFunc(healthy, h.differsFrom) })
	if healthyDiffer || len(healthy) < c.quorum() {
		first := refused[0]
		return undecidedKeys(c, first, fmt.Sprintf("%s exits at its start because its keys differ from those of %s, and no majority agrees",
			first.Name, names(only(c.hosts, first.refusedBeside), ", "))), true
	}
	for _, h := range corrupt {
		found = append(found, corruptPeer(c, h, healthy))
	}
	return found, true
}

func corruptPeer(c *cluster, h host, healthy []host) Finding {
	replace := Command{Replace, h.Name}
	f := Finding{
		Where: h.Name, Code: DataDiffers, Next: replace, Remedy: replace.run(),
		What: "the keys of this member differ from those of " + names(only(c.hosts, h.differsFrom), ", "),
	}
	waiting := slices.DeleteFunc(slices.Clone(healthy), func(peer host) bool { return !peer.refusedBeside(h) })
	if len(waiting) == 0 {
		return f
	}
	f.What += "; etcd's initial corruption check keeps " + names(waiting, ", ") + " from starting while this member runs"
	afterwards := fmt.Sprintf("wait for %s to start (a kubelet retries within 5 minutes), and %s", names(waiting, ", "), replace.run())
	facts, ok := h.Facts.Get()
	if !ok || facts.Stop == "" { // it has been stopped, and the logs of the others are from before that
		f.Needs, f.Next, f.Remedy = Inspection, status, afterwards
		return f
	}
	// The healthy members are a majority, so they have every committed write.
	f.Next = onHost(h.Name, facts.Stop)
	f.Remedy = f.Next.run() + " to stop it; then " + afterwards
	return f
}

// waitsForPeer reports a member whose exit a finding about inconsistent data explains.
func waitsForPeer(c *cluster, h host) bool {
	return slices.ContainsFunc(c.hosts, h.refusedBeside)
}

// blocksPeers reports a member that must not be started: the others may still wait for their next attempt.
func blocksPeers(c *cluster, h host) bool {
	return len(only(c.hosts, func(peer host) bool { return peer.refusedBeside(h) })) >= c.quorum()
}
