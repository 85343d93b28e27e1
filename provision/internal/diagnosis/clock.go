package diagnosis

import (
	"cmp"
	"fmt"
	"math"
	"slices"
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
	for _, h := range c.examined {
		f, isWrong := WrongClock(h.Name, h.Facts, all, c.Now)
		// Connections from before the fault keep a member in the cluster, and no clock stops a unit.
		keepsMemberDown := f.Next != status && h.Started && !h.Serves()
		f.Warning = !keepsMemberDown
		if isWrong && (f.Where != Cluster || !slices.ContainsFunc(found, func(g Finding) bool { return g.Where == Cluster })) {
			found = append(found, f)
		}
	}
	return found
}

// WrongClock judges the clock of a host beside those of all hosts. It needs only the clock and the dates of the certificates.
func WrongClock(name string, own Facts, all []HostClock, now time.Time) (_ Finding, isWrong bool) {
	difference := own.Clock.String()
	f := Finding{Where: name, Code: ClockDiffers, Warning: true, Refuses: own.Clock.Refused(all), Needs: Clock, Next: status}
	isValidAt := func(t time.Time) bool { return !t.Before(own.CertificatesBegin) && !t.After(own.CertificatesExpire) }
	switch there := now.Add(own.Clock.Offset); {
	case !own.Clock.differs():
		return f, false
	case isValidAt(now) && !isValidAt(there):
		// Boards without a clock battery all boot with the date of their image, so their agreement proves nothing.
		// The shell takes the time when the command is pasted.
		f.Next = onHost(name, `date -u -s "@$(date +%s)"`)
		f.What = fmt.Sprintf("the clock is %s: it shows %s, and the certificates of the members are valid only from %s to %s",
			difference, there.UTC().Format(time.DateOnly),
			own.CertificatesBegin.Format(time.DateOnly), own.CertificatesExpire.Format(time.DateOnly))
		f.Remedy = f.Next.run() + " to set it; then let NTP keep it right (timedatectl set-ntp true)"
	case len(all) > 1 && Agree(all):
		f.Where, f.What = Cluster, "the hosts agree on the time, and are "+difference
		f.Remedy = "set the workstation's clock, unless all hosts are wrong"
	default:
		f.What, f.Remedy = "the clock is "+difference, "set the clock that is wrong (timedatectl set-ntp true)"
	}
	return f, true
}

func (c HostClock) String() string {
	const day = 24 * time.Hour
	direction, unit := "ahead of", time.Second
	if c.Offset < 0 {
		direction = "behind"
	}
	if days := c.Offset.Abs().Round(day) / day; days > 2 {
		return fmt.Sprintf("%d days %s the workstation's clock", days, direction)
	}
	if c.Offset.Abs() < 2*clockLimit { // "1s" would seem to be within the limit
		unit = 100 * time.Millisecond
	}
	return fmt.Sprintf("%v %s the workstation's clock", c.Offset.Abs().Round(unit), direction)
}
