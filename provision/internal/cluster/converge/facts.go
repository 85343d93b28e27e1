package converge

import (
	"context"
	"errors"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
)

// ReadFactsAndTimeDisk reads the state of a host, and measures its disk if there is no data yet.
func ReadFactsAndTimeDisk(ctx context.Context, h *engine.Host) error {
	return locate(h, func() error { return observe(ctx, h, h.Want, true) })
}

// ReadFacts is ReadFactsAndTimeDisk without the measurement, which writes to the disk.
func ReadFacts(ctx context.Context, h *engine.Host) error {
	return locate(h, func() error { return observe(ctx, h, h.Want, false) })
}

// ReadFactsWithoutBinaries is Look without the programs, whose checksums take most of the time. The facts are not
// enough for a plan.
func ReadFactsWithoutBinaries(ctx context.Context, h *engine.Host) error {
	return locate(h, func() error {
		want := h.Want
		want.Binaries, want.Links = nil, nil
		return observe(ctx, h, want, false)
	})
}

// locate observes a host with the directory that has its data, which may not be that of the inventory.
func locate(h *engine.Host, look func() error) error {
	if h.Move != nil {
		if err := useDataDir(h, h.Move.To, nil); err != nil {
			return err
		}
	}
	if err := look(); err != nil {
		return err
	}
	f, to := &h.Facts, h.Want.Member.DataDir
	from := f.Record.DataDir
	if from == "" || from == to || h.Adapt == nil {
		return nil
	}
	if f.MissingMount == f.Record.DataMount && !isWithin(to, f.MissingMount) { // the disk of the former directory
		f.DataUnmounted, f.MissingMount = false, ""
	}
	if planning.Addresses(f.Files[h.Unit().Path].Text, desired.Member{}).DataDir == to {
		return nil // a move was interrupted after it had written the unit
	}
	move := &engine.Move{To: to, Facts: *f}
	if err := errors.Join(useDataDir(h, from, move), look()); err != nil {
		return err
	}
	if f.Data == actual.DataFilled || move.Facts.CopyOf != "" || f.DataUnmounted && move.Facts.Data != actual.DataFilled {
		return nil
	}
	h.MarkRead(move.Facts) // the data is lost, or a person has moved it
	return useDataDir(h, to, nil)
}

func useDataDir(h *engine.Host, dir string, move *engine.Move) error {
	h.Server.DataDir, h.Move = dir, move
	return h.Adapt()
}

func isWithin(name, dir string) bool { return strings.HasPrefix(name+"/", dir+"/") }

func observe(ctx context.Context, h *engine.Host, want desired.Host, probe bool) error {
	facts, err := collector.ReadFacts(ctx, h.Remote, want, probe)
	for err == nil && lateAddress(h, facts) != "" && h.Remote.AwaitBoot(ctx, "it does not have the address "+lateAddress(h, facts)+" yet") {
		facts, err = collector.ReadFacts(ctx, h.Remote, want, probe)
	}
	if err != nil {
		return err
	}
	h.Serving = serving(h.Want, facts)
	h.MarkRead(facts)
	if h.Adapt == nil || facts.System == h.Want.System {
		return nil
	}
	if err := h.Adapt(); err != nil || h.Want.Programs == want.Programs || len(want.Binaries) == 0 {
		return err
	}
	return observe(ctx, h, h.Want, probe) // the programs are in another directory
}

// lateAddress returns an address that a new host lacks; a cloud attaches a private network after the start. The address
// of SSH does not count: behind NAT the host never gets it.
func lateAddress(h *engine.Host, f actual.Facts) string {
	for _, address := range []string{h.InternalAddress, h.ClientAddress} {
		if f.Record.ClusterID == "" && address != h.Address && collector.LacksAddress(f, address) {
			return address
		}
	}
	return ""
}

// serving determines where the running member answers: at the addresses of its unit, or while a
// restart is due at those from before the change.
func serving(want desired.Host, have actual.Facts) desired.Member {
	if !have.Unit.Running() {
		return want.Member
	}
	next := planning.Addresses(have.Files[want.Units[0].Path].Text, want.Member)
	if have.Serving.Client != "" && (!listens(have, next.ClientURL) || listens(have, have.Serving.Client)) {
		next.ClientURL, next.MetricsURL = have.Serving.Client, have.Serving.Metrics
	}
	if !mayListen(have, next.ClientURL) && !mayListen(have, next.MetricsURL) {
		// Only another machine can answer there: the unit of a clone has the address of its original.
		next.ClientURL, next.MetricsURL = want.Member.ClientURL, want.Member.MetricsURL
	}
	return next
}

// mayListen reports whether the port of a URL may be open on any address of the host.
func mayListen(have actual.Facts, text string) bool {
	u, err := url.Parse(text)
	return have.SocketsUnknown || err == nil && slices.ContainsFunc(have.Sockets, func(s actual.Socket) bool {
		return strconv.Itoa(int(s.Address.Port())) == u.Port()
	})
}

// listens reports whether a process on the host listens at the address of a URL.
func listens(have actual.Facts, text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	want, err := netip.ParseAddrPort(u.Host)
	return err == nil && slices.ContainsFunc(have.Sockets, func(s actual.Socket) bool {
		return s.Address.Port() == want.Port() && (s.Address.Addr().Unmap() == want.Addr().Unmap() || s.Address.Addr().IsUnspecified())
	})
}
