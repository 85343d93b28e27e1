package diagnosis

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// LossWindow is the time between two samples of PeerSockets. It is long enough for 30 heartbeats.
const LossWindow = 3 * time.Second

// PeerSockets are the connections of a member to others, by their two ends, with the counters of the kernel.
type PeerSockets map[[2]netip.AddrPort]peerSocket

type peerSocket struct {
	// sent and lost count segments since the connection began.
	sent, lost int64
	// recovers is set during a retransmission, and while losses keep the congestion window small.
	recovers bool
}

// ParsePeerSockets reads the output of ss -tin, in which a line of counters follows the line with the two ends.
// It leaves out connections that are idle, or whose peer has stopped answering: a host that is down is no packet loss.
func ParsePeerSockets(output string) PeerSockets {
	const silentMilliseconds, silentBackoffs, smallWindow = 2000, 3, 3
	all := PeerSockets{}
	for line := range strings.Lines(strings.NewReplacer("\n\t", " ", "\n ", " ").Replace(output)) {
		ends, counters := parseSocket(line)
		if len(ends) != 2 || counters["lastack"] > silentMilliseconds || counters["backoff"] >= silentBackoffs {
			continue
		}
		window, hasWindow := counters["cwnd"]
		all[[2]netip.AddrPort(ends)] = peerSocket{
			sent: cmp.Or(counters["data_segs_out"], counters["segs_out"]),
			// A segment that has arrived twice was not lost. Its acknowledgement was, or a busy peer has sent that late.
			lost:     counters["retrans/"] - counters["dsack_dups"],
			recovers: counters["retrans"] > 0 || hasWindow && window <= smallWindow,
		}
	}
	return all
}

// parseSocket returns the words NAME:A/B as the counters NAME and NAME/.
func parseSocket(line string) (ends []netip.AddrPort, counters map[string]int64) {
	counters = map[string]int64{}
	for word := range strings.FieldsSeq(line) {
		if end, err := netip.ParseAddrPort(word); err == nil {
			ends = append(ends, netip.AddrPortFrom(end.Addr().Unmap(), end.Port()))
			continue
		}
		name, values, _ := strings.Cut(word, ":")
		first, second, _ := strings.Cut(values, "/")
		for key, text := range map[string]string{name: first, name + "/": second} {
			if value, err := strconv.ParseInt(text, 10, 64); err == nil {
				counters[key] = value
			}
		}
	}
	return ends, counters
}

// HintAtLoss reports whether a second sample is worth LossWindow. On an old connection the share of lost segments takes
// hours to show a new loss, so the present state of a connection counts, too.
func (all PeerSockets) HintAtLoss() bool {
	const oneIn = 1000
	return slices.ContainsFunc(slices.Collect(maps.Values(all)), func(s peerSocket) bool {
		return s.lost > 1 && (s.recovers || s.lost*oneIn >= s.sent)
	})
}

// LinksSince returns what was sent to each host since an earlier sample. hostAt returns "" for the address of no other member.
func (all PeerSockets) LinksSince(earlier PeerSockets, hostAt func(netip.Addr) string) []Link {
	links := map[string]Link{}
	for ends, now := range all {
		before, existed := earlier[ends]
		if to := hostAt(ends[1].Addr()); existed && to != "" {
			links[to] = Link{To: to, Sent: links[to].Sent + now.sent - before.sent, Lost: links[to].Lost + max(now.lost-before.lost, 0)}
		}
	}
	return slices.SortedFunc(maps.Values(links), func(a, b Link) int { return cmp.Compare(a.To, b.To) })
}

// Link counts the TCP segments that a member has sent to another one within LossWindow.
type Link struct {
	To         string
	Sent, Lost int64
}

// A link is lossy if it loses leastLost segments, and leastLostPercent of all. It is known to be clean
// if it loses none of cleanSample, which a loss of 20 % allows in one of 30 cases.
const leastLost, leastLostPercent, cleanSample = 3, 5, 15

func (l Link) percent() int64 { return 100 * l.Lost / max(l.Sent, 1) }

func (l Link) isLossy() bool { return l.Lost >= leastLost && l.percent() >= leastLostPercent }

func (l Link) isClean() bool { return l.Lost == 0 && l.Sent >= cleanSample }

type directedLink struct {
	from string
	Link
}

// packetLoss is one finding for all lossy links, because one bad interface affects all links of its host.
func packetLoss(c *cluster) Findings {
	var all []directedLink
	for _, h := range c.hosts {
		if links, ok := h.Links.Get(); ok {
			for _, l := range links {
				all = append(all, directedLink{h.Name, l})
			}
		}
	}
	lossy := only(all, directedLink.isLossy)
	if len(lossy) == 0 {
		return nil
	}
	var shares []string
	for _, l := range lossy {
		shares = append(shares, fmt.Sprintf("%d%% from %s to %s", l.percent(), l.from, l.To))
	}
	return Findings{PacketLossOn(suspectsOf(lossy, only(all, directedLink.isClean)), strings.Join(shares, ", "))}
}

// suspectsOf returns the hosts that all lossy links have in common. Of two, one is cleared if it
// sends to, or receives from, a third host without loss.
func suspectsOf(lossy, clean []directedLink) []string {
	common := only([]string{lossy[0].from, lossy[0].To}, func(host string) bool {
		return !slices.ContainsFunc(lossy, func(l directedLink) bool { return l.from != host && l.To != host })
	})
	uncleared := only(common, func(host string) bool {
		return slices.ContainsFunc(lossy, func(l directedLink) bool {
			hasSameRole := func(other directedLink) bool {
				return l.from == host && other.from == host || l.To == host && other.To == host
			}
			return !slices.ContainsFunc(clean, hasSameRole)
		})
	})
	if len(uncleared) == 1 {
		return uncleared
	}
	return common
}

// PacketLossOn returns the finding for a measured loss. The suspects are one host, both ends of one link, or none.
func PacketLossOn(suspects []string, measured string) Finding {
	f := Finding{
		Where: Cluster, Code: LossyNetwork, Warning: true, Needs: Network, Next: status,
		What:   "packet loss between the members: " + measured,
		Remedy: "check the switches and tunnels between the hosts for errors and overload",
	}
	if len(suspects) > 0 {
		f.Where, f.Next = strings.Join(suspects, " -> "), onHost(suspects[0], "ip -s link")
		f.Remedy = fmt.Sprintf("check the interface, the cable and the switch port of %s for errors and overload; %s shows its counters",
			strings.Join(suspects, " and "), f.Next)
	}
	return f
}
