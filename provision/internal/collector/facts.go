package collector

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/host/planning"
	"muster/provision/remote"
)

// factsTimeout ends the wait for a host whose disk hangs. An operation that is about to change
// the host waits a minute longer: it measures the disk, and the kubelet may be restarting.
const factsTimeout = 30 * time.Second

// ReadFacts is actual.Gather with a deadline.
func ReadFacts(ctx context.Context, host *remote.Host, want desired.Host, probe bool) (actual.Facts, error) {
	limit := host.Limit(factsTimeout)
	if probe {
		limit += time.Minute
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, hint.Add(fmt.Errorf("no answer within %v", limit), "check whether a disk of the host hangs, or the host is overloaded"))
	defer cancel()
	return actual.Gather(ctx, host, want, probe)
}

// factsOf takes over what a host has said about itself.
func (c *reader) factsOf(h *Host, owner Owner, unfinished phase.State) (to diagnosis.Facts, err error) {
	if h.Remote == nil {
		return to, h.Err
	}
	f, unit := h.Facts, h.unit()
	to.Mismatch, to.Distrusts = owner.Mismatch(h.Name, f), c.distrusts(h)
	to.FormerCA = to.Distrusts && owner.Trusts(f)
	to.Unprivileged = h.Remote.Privilege().Problem != ""
	to.Clock = diagnosis.ClockOf(f.ClockOffset, f.ClockError)
	to.Installation, to.Unfit = installationOf(h), h.Unfit

	to.Unit, to.UnitState = unit.Title(), f.Unit.Active
	to.Properties = fmt.Sprintf("ActiveState=%s SubState=%s", f.Unit.Active, f.Unit.Sub)
	to.Installed, to.Started, to.Running = f.Unit.Loaded, f.Unit.Running(), f.Unit.Running() && len(f.Unit.MainPIDs) > 0
	switch {
	case !f.Unit.Loaded:
		to.UnitState = "not installed"
	case f.Unit.Active == "failed":
		to.UnitState = fmt.Sprintf("failed (%s)", f.Unit.Result)
	}
	if !unit.IsPod() {
		to.Start, to.NeedsReload = "systemctl start --no-block "+unit.Name, f.Unit.NeedsReload
	}
	if to.Running && unit.IsPod() {
		to.Restart = restartCommand("", h.mainPID())
		to.Stop = "rm " + unit.Manifest // apply and replace write it again
	} else if to.Running {
		to.Restart = restartCommand(unit.Name, "")
		to.Stop = "systemctl stop " + unit.Name
	}
	if text := f.Files[unit.Path].Text; text != "" {
		to.InstalledPeerURL = planning.Addresses(text, h.Want.Member).PeerURL
		to.LostAddress = lostAddress(f.Network, to.InstalledPeerURL)
		if client := planning.Addresses(text, h.Want.Member).ClientURL; client == h.Want.Member.ClientURL { // otherwise apply repairs it
			to.LostAddress = cmp.Or(to.LostAddress, lostAddress(f.Network, client))
		}
		isListed := slices.ContainsFunc(f.Images, func(image string) bool { return strings.Contains(text, image) })
		to.ImageMissing = unit.IsPod() && !isListed && f.Failure(actual.CheckImages) == nil
	}

	to.ClusterID, to.MemberID, to.CA = f.Record.ClusterID, f.Record.MemberID, f.Record.CA
	to.OtherEtcd, to.ConflictingUnits = runsOtherEtcd(h), Rivals(f, h.Want.Member)
	to.Replaces, to.Restored = strings.Split(f.Record.Replaces, ","), f.Record.Restored
	to.GuardRefuses = f.Guard.Refuses && f.Record.ClusterID != "" && strings.HasPrefix(f.Guard.Target, h.Want.Member.DataDir+"/")
	if f.Guard.Refuses && path.Base(f.Guard.Target) == "member.json" {
		to.Guard = diagnosis.Guard{Link: h.Want.Paths.Guard, Owner: h.Want.Account.User + ":" + h.Want.Account.Group, EtcdData: f.EtcdData}
	}
	to.ReadOnlyRoot = f.Restrictions.Config.ReadOnly
	to.NewDataDir, to.Joined, to.Restarts = h.NewDataDir, f.Record.Joined, f.Unit.Restarts
	first := FirstToExpire(f)
	to.CertificatesBegin, to.CertificatesExpire = first.Begin, first.End
	to.CAExpires = lastEnd([]byte(f.Files[path.Join(desired.PKIDir(c.cluster), "ca.crt")].Text))
	to.HasData, to.MemberFile = f.Data == actual.DataFilled || f.Data == actual.DataLink, f.MemberFile
	to.MissingMount, to.Free, to.DiskBytes = f.MissingMount, f.Free["data"], f.DataDiskBytes
	c.noteUnfinished(h, unfinished, &to)
	return to, nil
}

// failedChecks returns the parts of the facts that are unknown.
func failedChecks(h *Host) map[string]Reading[bool] {
	if h.Remote == nil || len(h.Facts.Failed) == 0 {
		return nil
	}
	all := map[string]Reading[bool]{}
	for _, failed := range h.Facts.Failed {
		all[string(failed.Check)] = readingOf(false, failed.Err)
	}
	return all
}

// lostAddress returns the IP address in a URL if the host is known not to have it.
func lostAddress(n actual.Network, url string) string {
	at, err := netip.ParseAddrPort(path.Base(url))
	if err != nil || len(n.Local) == 0 || slices.ContainsFunc(n.Local, func(p netip.Prefix) bool { return p.Contains(at.Addr()) }) {
		return ""
	}
	return at.Addr().String()
}
