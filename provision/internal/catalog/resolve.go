package catalog

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/provision/archive"
	"muster/provision/hint"
)

// Request asks for a state of the backup location.
type Request struct {
	// At is zero for the newest state, and Timeline empty for any. Timeline is as for archive.Named.
	At       time.Time
	Timeline string
	// Interval is the time between two uploads of the continuous backup.
	Interval time.Duration
	// MayChoose reports that the caller chooses among several timelines.
	MayChoose bool
}

// Resolve returns the backups that may contain the requested state, one for each timeline, and at least one. That is
// a window, or a snapshot for the last seconds before a restore. With a zero Entry, musterd selects the timeline or fails.
func (c Catalog) Resolve(want Request) ([]Entry, error) {
	c = c.Restorable()
	found, err := c.windowsAt(want)
	for i, e := range found {
		if last, ok := c.lastSeconds(e, want); ok {
			found[i] = last
		}
	}
	return found, err
}

func (c Catalog) windowsAt(want Request) ([]Entry, error) {
	windows := c.Windows()
	if want.Timeline != "" && len(windows) > 0 {
		if windows = archive.Named(windows, want.Timeline); len(windows) == 0 {
			return nil, hint.Add(fmt.Errorf("the backup has no timeline %s", want.Timeline), "muster backup list shows the timelines")
		}
	}
	found := c.only(archive.Candidates(windows, want.At)).Entries
	switch {
	case len(found) == 1 || len(found) > 1 && want.MayChoose:
		return found, nil
	case want.Timeline == "" || len(windows) == 0:
		return []Entry{{Place: Place{Kind: Location}}}, nil
	case len(found) == 0:
		return c.only(windows[:1]).Entries, nil
	}
	var names []string
	for _, e := range found {
		names = append(names, e.Timeline)
	}
	return nil, hint.Add(fmt.Errorf("several timelines belong to %s", want.Timeline),
		"pass one of these to --history: "+strings.Join(names, ", "))
}

// EndsBefore reports whether a restore has ended the timeline of a window, and its last upload is before a
// time. Only then does Resolve look at the snapshots.
func (c Catalog) EndsBefore(window Entry, at time.Time) bool {
	at = report.ExactTime(c.Windows(), func(w archive.Span) (from, to time.Time) { return w.From, w.To }, at)
	reaches := func(e Entry) bool { return e.Timeline == window.Timeline && !e.Time.Before(at) }
	return !window.Window.Replaced.IsZero() && !slices.ContainsFunc(c.Entries, reaches)
}

// stopTime allows for the stop of the members, after which the snapshot before a restore gets its time.
const stopTime = 15 * time.Second

// lastSeconds returns the snapshot with the writes that the members had not uploaded when a restore stopped them.
// A snapshot does not record the times of its writes, so it stands for the whole last interval of the uploads.
// Before that interval, the window is exact.
func (c Catalog) lastSeconds(window Entry, want Request) (Entry, bool) {
	if !c.EndsBefore(window, want.At) {
		return Entry{}, false
	}
	w, latest := window.Window, want.At
	if !w.Periodic {
		latest = latest.Add(want.Interval + stopTime)
	}
	last, found := c.Final(w).Where(func(e Entry) bool { return e.Revision > w.Revision && !e.Time.After(latest) }).Newest()
	last.Timeline, last.Window = window.Timeline, w
	return last, found
}
