package converge

import (
	"context"
	"fmt"
	"slices"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/workstation"
)

// RememberFormer notes on the hosts which members have left, after an operation has changed the member list of its checkout.
func (s *Ledger) RememberFormer(ctx context.Context) {
	known := collector.ReadLedger(s.Cluster).OrZero()
	s.noteOnHosts(ctx, func(h *engine.Host, seen *actual.LastSeen) bool {
		before := seen.Of(known.ClusterID)
		former := slices.Sorted(slices.Values(slices.Concat(before.Former, known.Former)))
		former = slices.DeleteFunc(slices.Compact(former), known.Has)
		if h.Facts.Record.ClusterID != known.ClusterID || slices.Equal(former, before.Former) {
			return false
		}
		*seen = before
		seen.Former = former
		return true
	})
}

// checkFormer keeps an older commit from adding a removed member again, whose machine may have been given away.
// The member list of a current checkout lacks that member.
func (s *Surveyor) checkFormer() error {
	for _, h := range s.Only(func(h *engine.Host) bool { return h.Role == engine.Joins }) {
		url := h.Want.Member.ClientURL
		listed, _ := workstation.Listed(s.Cluster, url)
		_, isMember := s.observer.Roster.Members.Find(h.Want.Member)
		hasLeft := slices.ContainsFunc(s.Hosts, func(other *engine.Host) bool {
			return slices.Contains(other.Facts.LastSeen.Of(other.Facts.Record.ClusterID).Former, url)
		})
		if listed && hasLeft && !isMember {
			return engine.Local(&diagnosis.Refusal{
				Reason: diagnosis.InventoryOutdated,
				Cause:  fmt.Sprintf("%s was removed from the cluster, but this checkout still lists it as a member, so it may be outdated", h.Name),
				Fix:    "get the current checkout (git pull); if nobody has committed the removal, run muster remove " + h.Name + " again",
			})
		}
	}
	return nil
}
