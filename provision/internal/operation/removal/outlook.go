package removal

import (
	"slices"

	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/step/apiserver"
	"muster/provision/plan"
)

func (r *Removal) outlook(removal map[string][]string) hostdata.Outlook {
	o := hostdata.Outlook{Removal: removal, Copy: r.copy.Is}
	cleared := r.Only(func(h *engine.Host) bool { return r.Host == "" || r.Host == h.Name })
	o.Serves = slices.ContainsFunc(cleared, func(h *engine.Host) bool { return r.observer.Roster.Views[h.Name].Leader != 0 })
	o.Silent = slices.ContainsFunc(cleared, func(h *engine.Host) bool {
		return h.Facts.Unit.Running() && r.observer.Roster.Views[h.Name].MemberID == 0
	})
	for _, l := range r.observer.Roster.Members {
		switch leaves := slices.ContainsFunc(cleared, func(h *engine.Host) bool { return r.observer.Roster.ID(h) == l.ID }); {
		case leaves && l.Learner:
			o.Members++
		case leaves:
			o.Members, o.Voters = o.Members+1, o.Voters+1
		case l.Learner:
		case l.Alive:
			o.Others, o.Working = o.Others+1, o.Working+1
		default:
			o.Others++
		}
	}
	// The list of a serving member is newer than the ledger.
	o.Elsewhere = o.Others > 0 || !o.Serves && (r.Outlived() || collector.Remembered(r.Cluster).OrZero().Unlisted > 0)
	for _, a := range r.APIServers {
		if r.Host == "" && len(apiserver.Delivered(a, r.pki)) > 0 {
			o.APIServers = append(o.APIServers, a.Name)
		}
	}
	for _, c := range r.lists {
		if c.Action == plan.Update && !slices.Contains(o.APIServers, c.Host) {
			o.APIServers = append(o.APIServers, c.Host)
		}
	}
	return o
}
