package converge

import (
	"fmt"

	"github.com/dustin/go-humanize"

	"muster/provision/preflight"
	"muster/provision/serverflag"
)

// checkQuota refuses to lower the quota below the data of a member: the cluster would refuse writes.
func (s surveyor) checkQuota(e *preflight.Exam) error {
	view, wanted := s.Roster.Views[e.Name], serverflag.Quota(e.Server.Flags)
	lowered := wanted < view.Quota || view.Quota < 0
	if wanted > 0 && lowered && view.DBInUse > wanted {
		e.Problem(fmt.Sprintf("the database has %s, so the cluster would refuse writes with a quota of %s", humanize.IBytes(uint64(view.DBInUse)), humanize.IBytes(uint64(wanted))),
			"set a larger quota in the inventory, or first delete keys and compact; muster top shows what fills the database")
	}
	return nil
}
