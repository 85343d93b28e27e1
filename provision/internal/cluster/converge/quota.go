package converge

import (
	"context"
	"fmt"
	"math/bits"

	"github.com/dustin/go-humanize"

	"muster/provision/base/scratch"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/preflight"
	"muster/provision/inventory/serverflag"
)

// checkQuota refuses to lower the quota below the data of a member: the cluster would refuse writes.
func (s *Checks) checkQuota(e *preflight.Exam) error {
	view, wanted := s.observer.Roster.Views[e.Name], serverflag.Quota(e.Server.Flags)
	lowered := wanted < view.Quota || view.Quota < 0
	if wanted > 0 && lowered && view.DBInUse > wanted {
		e.Problem(fmt.Sprintf("the database has %s, so the cluster would refuse writes with a quota of %s",
			humanize.IBytes(uint64(view.DBInUse)), humanize.IBytes(uint64(wanted))),
			"set a larger quota in the inventory, or first delete keys and compact; muster top shows what fills the database")
	}
	return nil
}

// checkJoiningQuota refuses a new member whose smaller quota cannot take the data of the running ones. With
// their quota it may join: a full cluster must be able to replace a member.
func (s *Servers) checkJoiningQuota(found *preflight.Error, h *engine.Host, running []collector.Server) {
	quota := serverflag.Quota(h.Server.Flags)
	for _, r := range running {
		size := r.InUse
		if s.desired.etcds[h.Name] != nil { // it receives the file of the leader, and counts the free pages
			size = r.Size
		}
		if (quota < r.Quota || r.Quota < 0) && !scratch.FitsQuota(size, quota) {
			refuseQuota(found, h, "the database of "+r.Name+" has", size)
			return
		}
	}
}

// MostGrowth is how many times the size of a snapshot a musterd can count: it keeps a key three times, and a snapshot has it once.
const MostGrowth = 4

// checkRestoredQuota refuses a snapshot with which the restored cluster would refuse writes.
func (s *Servers) checkRestoredQuota(ctx context.Context, found *preflight.Error, data NewData) {
	measured := map[bool]int64{}
	for _, h := range data.Hosts {
		quota, isEtcd := serverflag.Quota(h.Server.Flags), s.desired.etcds[h.Name] != nil
		if data.fits(MostGrowth*data.Size, quota) || isEtcd && data.fits(data.Size, quota) {
			continue // a small file needs no second reading
		}
		size, known := measured[isEtcd]
		if !known {
			var err error
			if size, err = data.InUse(ctx, isEtcd); err != nil {
				s.Report(engine.Warning, "preflight", "", fmt.Sprintf("the size in use is unknown (%v), so the whole snapshot counts", err))
				size = data.Size
			}
			measured[isEtcd] = size
		}
		if !data.fits(size, quota) {
			subject := "the restored database would have"
			if data.Serves {
				subject = "the database would have"
			}
			refuseQuota(found, h, subject, size)
		}
	}
}

// fits leaves a running cluster a fifth of the quota if its database grows: musterd limits the growth of a resource from 90 % on.
func (d NewData) fits(size, quota int64) bool {
	if d.Serves && size > d.Size {
		size += size / 4
	}
	return scratch.FitsQuota(size, quota)
}

func refuseQuota(found *preflight.Error, h *engine.Host, subject string, size int64) {
	quota := serverflag.Quota(h.Server.Flags)
	larger := int64(1) << max(20, bits.Len64(uint64(size+size/2))) // with room for the pages that the first writes copy
	found.Quota = max(found.Quota, larger)
	found.Add(h.Name,
		fmt.Sprintf("%s %s, so the cluster would refuse writes with a quota of %s",
			subject, humanize.IBytes(uint64(size)), humanize.IBytes(uint64(quota))),
		fmt.Sprintf("set quota: %s in the inventory (it has no effect beside the flag quota-backend-bytes), and run the same command again",
			serverflag.QuotaText(larger)))
}
