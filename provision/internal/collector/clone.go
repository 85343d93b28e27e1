package collector

import (
	"cmp"
	"context"
	"net/netip"
	"net/url"
	"slices"
	"strconv"

	"muster/kvserver/report"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
)

// location says which machine answers at the client URL in the unit of a host.
type location int

const (
	unknownMachine location = iota
	thisMachine
	otherMachine
)

// cloneOf returns the client URL in the unit of a host if its member answers there from another
// machine. No later step of the operation talks to that machine.
func (c *reader) cloneOf(ctx context.Context, h *Host) (string, error) {
	noClone := absent("the member runs on no other machine")
	installed, record := planning.Addresses(h.Facts.Files[h.unit().Path].Text, h.Want.Member), h.Facts.Record
	at := installed.ClientURL
	if record.MemberID == "" || record.Reclaimed() || h.Remote.Privilege().Problem != "" || at == h.Want.Member.ClientURL && isBound(h.Facts, at) {
		return "", noClone
	}
	where := unknownMachine
	status, err := c.statusAt(ctx, h, at)
	if err == nil && hexID(status.Header.MemberId) == record.MemberID {
		where = locate(installed, h.Facts, func(base string) float64 {
			metrics := metricsOf(outward(h, base).get(ctx, c.client, base+"/metrics"))
			err = cmp.Or(err, metrics.Err())
			return metrics.OrZero().Values[report.ProcessStart]
		}, func() (actual.Facts, error) {
			want := h.Want
			want.Binaries, want.Links = nil, nil
			facts, failed := ReadFacts(ctx, h.Remote, want, false)
			err = cmp.Or(err, failed)
			return facts, failed
		})
	}
	switch h.Serving = safeAddresses(h, at, where); {
	case where == otherMachine:
		return at, nil
	case where == unknownMachine && err != nil && at != h.Want.Member.ClientURL && !isBound(h.Facts, at):
		return "", err
	}
	return "", noClone
}

// locate compares the start time of the process that answers clients with that of the process on the
// loopback address of the host. This also works behind NAT, and for a name that leads to another machine.
func locate(
	installed desired.Member, facts actual.Facts, started func(url string) float64, lookAgain func() (actual.Facts, error),
) location {
	before := started(installed.ClientURL)
	if before != 0 && listens(facts, installed.MetricsURL) && started(installed.MetricsURL) == before {
		return thisMachine
	}
	// The member may have started since the facts were read, or may restart meanwhile.
	facts, err := lookAgain()
	if err != nil {
		return unknownMachine
	}
	own := started(installed.MetricsURL)
	switch compared := own != 0 && before != 0; {
	case compared && own == before && listens(facts, installed.MetricsURL):
		return thisMachine
	case !compared && listens(facts, installed.ClientURL), started(installed.ClientURL) != before:
		return unknownMachine
	}
	return otherMachine
}

// safeAddresses returns where the operation may ask the member of a host. A client URL that only the
// unit has needs proof: an original that has just timed out may answer the next call.
func safeAddresses(h *Host, inUnit string, where location) desired.Member {
	safe := h.Serving
	switch {
	case where == otherMachine:
		if safe = h.Want.Member; safe.ClientURL == inUnit {
			safe.ClientURL = ""
		}
	case h.Remote != nil && outward(h, inUnit).byName: // the operation asks at the loopback address
	case where == unknownMachine && safe.ClientURL == inUnit && !isBound(h.Facts, inUnit):
		safe.ClientURL = h.Want.Member.ClientURL
	}
	return safe
}

// isBound reports whether a socket of the host has exactly the IP address and the port of a URL.
func isBound(f actual.Facts, text string) bool {
	u, err := url.Parse(text)
	return err == nil && slices.ContainsFunc(f.Sockets, func(s actual.Socket) bool { return s.Address.String() == u.Host })
}

// listens reports whether a process on the host can be the one that answers at a URL.
func listens(f actual.Facts, text string) bool {
	u, err := url.Parse(text)
	if err != nil || f.SocketsUnknown {
		return len(f.Unit.MainPIDs) > 0
	}
	ip, notIP := netip.ParseAddr(u.Hostname())
	return slices.ContainsFunc(f.Sockets, func(s actual.Socket) bool {
		own := s.Address.Addr().Unmap()
		return strconv.Itoa(int(s.Address.Port())) == u.Port() && (notIP != nil || own == ip.Unmap() || own.IsUnspecified())
	})
}
