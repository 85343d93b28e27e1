package diagnosis

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"muster/provision/base/reading"
)

// socketText is the output of ss -Htin state established for one connection.
func socketText(port int, counters string) string {
	return fmt.Sprintf("0      0      [::ffff:192.0.2.1]:%d [::ffff:192.0.2.2]:2380\n"+
		"\t cubic wscale:10,10 rto:220 rtt:19.628/29.383 mss:1448 %s send 74362340bps lastsnd:84 app_limited busy:2716ms\n", port, counters)
}

func TestWhichConnectionsHintAtLoss(t *testing.T) {
	for counters, want := range map[string]bool{
		"cwnd:10 data_segs_out:119":                                      false,
		"cwnd:126 data_segs_out:119 retrans:0/10 dsack_dups:7":           true,  // measured with BBR
		"cwnd:10 data_segs_out:119 retrans:0/10 dsack_dups:10":           false, // a busy peer
		"cwnd:10 data_segs_out:90000000 retrans:0/400":                   false, // months of good service
		"cwnd:2 ssthresh:2 data_segs_out:90000000 retrans:0/400":         true,
		"cwnd:40 data_segs_out:90000000 retrans:1/400":                   true,
		"backoff:5 cwnd:1 data_segs_out:119 lastack:9000 retrans:1/6":    false, // the peer is down
		"cwnd:2 ssthresh:2 data_segs_out:119 lastack:60000 retrans:0/20": false, // unused since the loss
		"cwnd:10 segs_out:90000000 retrans:0/400":                        false, // an old kernel
	} {
		if got := ParsePeerSockets(socketText(1, "data_segs_out:5") + socketText(2, counters)).HintAtLoss(); got != want {
			t.Errorf("%s: got %v", counters, got)
		}
	}
}

func TestLinksCountOnlyThePresent(t *testing.T) {
	hostAt := func(address netip.Addr) string { return map[string]string{"192.0.2.2": "b"}[address.String()] }
	const before = "data_segs_out:1000 retrans:0/200 dsack_dups:20"
	for after, want := range map[string][]Link{
		socketText(1, "data_segs_out:1050 retrans:0/213 dsack_dups:23"):           {{To: "b", Sent: 50, Lost: 10}},
		socketText(1, "data_segs_out:1050 retrans:0/200 dsack_dups:20"):           {{To: "b", Sent: 50}}, // the loss has ended
		socketText(1, "backoff:3 data_segs_out:1020 retrans:1/204 dsack_dups:20"): nil,                   // the host has just failed
		socketText(2, "data_segs_out:50 retrans:0/10"):                            nil,                   // another connection
	} {
		if got := ParsePeerSockets(after).LinksSince(ParsePeerSockets(socketText(1, before)), hostAt); !slices.Equal(got, want) {
			t.Errorf("%sgot %v, want %v", after, got, want)
		}
	}
}

func TestPacketLossNamesTheHost(t *testing.T) {
	for name, test := range map[string]struct {
		// lost has the segments, of 40, that are lost between two hosts. Other links were not measured.
		lost  map[string]int64
		where string
	}{
		"a stray packet":           {map[string]int64{"ab": 2, "ac": 0}, ""},
		"to a host":                {map[string]int64{"ac": 8, "bc": 8}, "c"},
		"to a follower":            {map[string]int64{"ac": 8, "ab": 0}, "c"},
		"from a follower":          {map[string]int64{"ca": 8, "ba": 0}, "c"},
		"from the leader":          {map[string]int64{"ab": 8, "ac": 8}, "a"},
		"both ways":                {map[string]int64{"ac": 8, "ca": 8, "ab": 0, "ba": 0}, "c"},
		"neither end is cleared":   {map[string]int64{"ac": 8, "ab": 1}, "a -> c"},
		"both ends are cleared":    {map[string]int64{"ac": 8, "ab": 0, "bc": 0}, "a -> c"},
		"between all of the hosts": {map[string]int64{"ab": 8, "bc": 8, "ca": 8}, Cluster},
	} {
		found := Of(after(3, func(s *scenario) {
			for ends, lost := range test.lost {
				m := &s.machines[ends[0]-'a']
				m.Links = reading.Value(append(m.Links.OrZero(), Link{To: ends[1:], Sent: 40, Lost: lost}))
			}
		}))
		isRight := len(found) == 1 && found[0].Code == LossyNetwork && found[0].Warning && found[0].Where == test.where
		if !isRight && (test.where != "" || len(found) > 0) {
			t.Errorf("%s: want %q, found:\n%s", name, test.where, textsOf(found))
		}
	}
}
