package removal

import (
	"context"
	"slices"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
)

// PermitReset refuses to take the quorum from a cluster that has members on other hosts.
func (r *Removal) PermitReset(ctx context.Context) error {
	o := r.outlook(nil)
	leavers := diagnosis.Leavers{Others: o.Others, Working: o.Working}
	for _, h := range r.Hosts {
		if l, listed := r.Roster.Members.Find(h.Want.Member); listed && !l.Learner {
			leavers.Voters = append(leavers.Voters, h.Name)
		}
	}
	if len(r.Roster.Members) == 0 && !r.Copy.Is && !r.Outlived() {
		// A stopped member is part of no quorum, but without its data the others may never get one again.
		erases := r.Data && slices.ContainsFunc(r.Hosts, hasData)
		switch known := collector.Remembered(r.Cluster); {
		case known.Value.Listed > 0 && known.Value.Unlisted > 0 && (o.Silent || erases):
			leavers.Unknown = "no member sends the member list, and this workstation remembers further members"
		case known.State != collector.Present && o.Silent && r.wasVerified():
			leavers.Unknown = "the members run, but none sends the member list"
		}
	}
	return r.Permit(ctx, diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Uninstall, Leavers: leavers}, diagnosis.Observation{}))
}

func (r *Removal) wasVerified() bool {
	return slices.ContainsFunc(r.Hosts, func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" })
}

// PermitRemove refuses to delete the data of a member that has writes of its own.
func (r *Removal) PermitRemove(ctx context.Context) error {
	f, differs := r.Findings.With(diagnosis.HistoryDiffers, diagnosis.Split).About(r.Host)
	if !r.Data || !differs {
		return nil
	}
	erase := diagnosis.Operation{Action: diagnosis.Erase, Unsaved: r.Host + ": " + f.What, Instead: "omit --data, which keeps it on the host"}
	return r.Permit(ctx, diagnosis.Allow(erase, diagnosis.Observation{}))
}

// HasStoredData reports whether a host has data on its disk, also if an operation has moved it aside.
func HasStoredData(h *engine.Host) bool {
	return h.Facts.Data == actual.DataFilled || len(h.Facts.Aside) > 0
}

// MayHaveOnlyCopy reports whether the hosts may have writes that are nowhere else.
func (r *Removal) MayHaveOnlyCopy() bool {
	o := r.outlook(nil)
	goesOn := o.Working > (o.Voters+o.Others)/2
	haveLeft := len(r.voters) == 0 && r.Outlived()
	inMemory := slices.ContainsFunc(r.Hosts, func(h *engine.Host) bool { return h.Facts.MemberRuns() && h.Facts.Record.ClusterID != "" })
	return !r.Copy.Is && !goesOn && !haveLeft && (inMemory || slices.ContainsFunc(r.Hosts, HasStoredData))
}
