package collector

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
)

func TestOnlyAProvenAddressIsAsked(t *testing.T) {
	const (
		old, moved, named = "https://10.0.0.1:2379", "https://10.0.0.2:2379", "https://c1.example:2379"
		bound, everywhere = "10.0.0.1:2379 127.0.0.1:2381", "0.0.0.0:2379 127.0.0.1:2381"
	)
	for name, c := range map[string]struct {
		inUnit, inInventory, sockets string
		// Start times of the processes; 0 is a timeout.
		own       float64
		answers   []float64
		lookError error
		asked     string
	}{
		"a member that moves":               {old, moved, bound, 1, []float64{1}, nil, old},
		"a slow member that moves":          {old, moved, bound, 0, []float64{0}, nil, old},
		"a member with a name":              {named, named, everywhere, 1, []float64{1}, nil, named},
		"a member that restarts":            {named, named, everywhere, 2, []float64{1, 2}, nil, named},
		"a member without ss":               {old, moved, "", 1, []float64{1}, nil, old},
		"a clone that cannot start":         {old, moved, "0.0.0.0:22", 0, []float64{1, 1}, nil, moved},
		"a clone without ss":                {old, moved, "", 0, []float64{1}, nil, moved},
		"a name that leads to the original": {named, named, everywhere, 2, []float64{1, 1}, nil, ""},
		"the first call times out":          {named, moved, everywhere, 2, []float64{0}, nil, moved},
		"the second call times out":         {named, moved, everywhere, 2, []float64{1, 0}, nil, moved},
		"the host times out":                {named, moved, everywhere, 2, []float64{1}, context.DeadlineExceeded, moved},
	} {
		h := &Host{Serving: desired.Member{ClientURL: c.inUnit, MetricsURL: "http://127.0.0.1:2381"}}
		h.Want.Member.ClientURL = c.inInventory
		h.Facts.SocketsUnknown, h.Facts.Unit.MainPIDs = c.sockets == "", []int{7}
		for socket := range strings.FieldsSeq(c.sockets) {
			h.Facts.Sockets = append(h.Facts.Sockets, actual.Socket{Address: netip.MustParseAddrPort(socket)})
		}
		where := locate(h.Serving, h.Facts, func(url string) (start float64) {
			if url != c.inUnit {
				return c.own
			}
			start, c.answers = c.answers[0], c.answers[1:]
			return start
		}, func() (actual.Facts, error) { return h.Facts, c.lookError })
		if got := safeAddresses(h, c.inUnit, where).ClientURL; got != c.asked {
			t.Errorf("%s: muster asks %q, want %q", name, got, c.asked)
		}
	}
}
