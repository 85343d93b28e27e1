package diagnosis

import (
	"cmp"
	"fmt"
	"math"
	"time"
)

const (
	// clockLimit is how far the clocks of hosts may differ: leases and elections need close clocks.
	clockLimit = time.Second
	// workstationLimit is how far the workstation may differ from hosts that agree. The certificates that it
	// signs are valid from five minutes in the past.
	workstationLimit = 4 * time.Minute
)

// HostClock compares the clock of a host with that of the workstation.
type HostClock struct {
	// Offset is the difference that is certain. The real one may be larger by twice Error.
	Offset, Error time.Duration
}

// ClockOf returns the clock for a measured offset, which may be wrong by an error either way.
func ClockOf(offset, either time.Duration) HostClock {
	if offset > 0 {
		return HostClock{max(0, offset-either), either}
	}
	return HostClock{min(0, offset+either), either}
}

func (c HostClock) differs() bool { return c.Offset.Abs() > clockLimit }

// Agree reports whether the hosts have the same time, as far as that can be told.
func Agree(clocks []HostClock) bool {
	latestLeast, earliestMost := time.Duration(math.MinInt64), time.Duration(math.MaxInt64)
	for _, c := range clocks {
		far := c.Offset + time.Duration(cmp.Compare(c.Offset, 0))*2*c.Error
		latestLeast, earliestMost = max(latestLeast, min(c.Offset, far)), min(earliestMost, max(c.Offset, far))
	}
	return latestLeast-clockLimit <= earliestMost
}

// Refused reports whether no operation may change a host with this clock, beside the clocks of all hosts.
func (c HostClock) Refused(all []HostClock) bool {
	return c.differs() && (c.Offset.Abs() > workstationLimit || !Agree(all))
}

// clockOffset is how much the clock is known to differ from that of the workstation.
func (h *Host) clockOffset() time.Duration {
	if facts, ok := h.Facts.Get(); ok {
		return facts.Clock.Offset
	}
	return 0
}

func clocks(c *cluster) (found Findings) {
	var all []HostClock
	for _, h := range c.examined {
		all = append(all, h.Clock)
	}
	for _, h := range only(c.examined, func(h examinedHost) bool { return h.Clock.differs() }) {
		direction := "ahead of"
		if h.Clock.Offset < 0 {
			direction = "behind"
		}
		difference := fmt.Sprintf("%v %s the workstation's clock", h.Clock.Offset.Abs().Round(time.Second), direction)
		f := Finding{
			Where: h.Name, Code: ClockDiffers, Warning: true, Refuses: h.Clock.Refused(all), Needs: Clock, Next: status,
			What: "the clock is " + difference, Remedy: "set the clock that is wrong (timedatectl set-ntp true)",
		}
		if len(all) > 1 && Agree(all) {
			f.Where, f.What, f.Remedy = Cluster, "the hosts agree on the time, and are "+difference, "set the workstation's clock, unless all hosts are wrong"
			found = append(found, f)
			return found
		}
		found = append(found, f)
	}
	return found
}
