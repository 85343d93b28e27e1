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
	return !h.Member.Serves && slices.Contains(h.Run.DiffersFrom, cmp.Or(peer.InstalledPeerURL, peer.PeerURL))
}

func (h host) differsFrom(peer host) bool {
	hashesDiffer := h.Member.Hash != "" && peer.Member.Hash != "" && h.Member.Hash != peer.Member.Hash
	return hashesDiffer || h.refusedBeside(peer) || peer.refusedBeside(h)
}

// refusedStarts names the corrupt members if that check has ended a member. It returns false if the check has ended none.
func (d *diagnosis) refusedStarts() bool {
	refused := d.only(func(h host) bool { return slices.ContainsFunc(d.hosts, h.refusedBeside) })
	if len(refused) == 0 {
		return false
	}
	// A member that a majority contradicts is corrupt, provided that the others agree among themselves.
	corrupt := d.only(func(h host) bool { return len(d.only(h.differsFrom)) >= d.quorum() })
	healthy := d.only(func(h host) bool { return len(d.only(h.differsFrom)) < d.quorum() })
	healthyDiffer := slices.ContainsFunc(healthy, func(h host) bool { return slices.ContainsFunc(healthy, h.differsFrom) })
	if healthyDiffer || len(healthy) < d.quorum() {
		first := refused[0]
		d.undecidedKeys(first, fmt.Sprintf("%s exits at its start because its keys differ from those of %s, and no majority agrees",
			first.Name, names(d.only(first.refusedBeside), ", ")))
		return true
	}
	for _, h := range corrupt {
		if !d.hasWrongData(h) {
			d.add(d.corruptPeer(h, healthy))
		}
	}
	return true
}

func (d *diagnosis) corruptPeer(h host, healthy []host) Finding {
	replace := Command{Replace, h.Name}
	f := Finding{
		Where: h.Name, Code: DataDiffers, Next: replace, Remedy: replace.run(),
		What: "the keys of this member differ from those of " + names(d.only(h.differsFrom), ", "),
	}
	waiting := slices.DeleteFunc(slices.Clone(healthy), func(peer host) bool { return !peer.refusedBeside(h) })
	if len(waiting) == 0 {
		return f
	}
	f.What += "; etcd's initial corruption check keeps " + names(waiting, ", ") + " from starting while this member runs"
	afterwards := fmt.Sprintf("wait for %s to start (a kubelet retries within 5 minutes), and %s", names(waiting, ", "), replace.run())
	if h.Stop == "" { // it has been stopped, and the logs of the others are from before that
		f.Needs, f.Next, f.Remedy = Inspection, status, afterwards
		return f
	}
	// The healthy members are a majority, so they have every committed write.
	f.Next = onHost(h, h.Stop)
	f.Remedy = f.Next.run() + " to stop it; then " + afterwards
	return f
}

// waitsForPeer reports a member whose exit a finding about inconsistent data explains.
func (d *diagnosis) waitsForPeer(h host) bool {
	return d.has(DataDiffers) && slices.ContainsFunc(d.hosts, h.refusedBeside)
}

// blocksPeers reports a member that must not be started: the others may still wait for their next attempt.
func (d *diagnosis) blocksPeers(h host) bool {
	return len(d.only(func(peer host) bool { return peer.refusedBeside(h) })) >= d.quorum()
}
