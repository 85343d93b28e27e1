package catalog

import (
	"slices"
	"strconv"
	"time"

	"muster/kvserver/report"
	"muster/provision/archive"
)

// WithLocation returns the catalog with the recovery windows of a backup location, the oldest first.
func (c Catalog) WithLocation(url string, windows []archive.Span, err error) Catalog {
	var entries []Entry
	for _, w := range windows {
		end := HeadOf(w).MovedTo(w.Index)
		end.Term = w.Term
		entries = append(entries, Entry{Timeline: w.Name(), Time: w.To, Position: end, Window: w})
	}
	return c.With(Place{Location, url}, entries, err)
}

// HeadOf returns the last position that is recorded for the timeline of a window.
func HeadOf(w archive.Span) report.Position {
	head := report.At(w.Cluster, w.Lineage)
	if w.Lineage == "" { // of an etcd, or of an earlier release
		head.Lineage.ID, _ = strconv.ParseUint(w.Origin, 16, 64)
		if head.Index = w.Index; !w.Broken {
			head.Revision = w.Revision
		}
	}
	return head
}

// Restorable leaves out a timeline that has lost its snapshots.
func (c Catalog) Restorable() Catalog {
	return c.Where(func(e Entry) bool { return !e.Window.Remains })
}

// Windows returns the recovery windows, the oldest first.
func (c Catalog) Windows() (all []archive.Span) {
	for _, e := range c.In(Location).Entries {
		all = append(all, e.Window)
	}
	return all
}

// Ends returns the last window of each timeline that no restore has replaced.
func (c Catalog) Ends() Catalog { return c.only(archive.Candidates(c.Windows(), time.Time{})) }

// only returns the entries of some windows, whether or not these count as replaced.
func (c Catalog) only(windows []archive.Span) Catalog {
	return c.In(Location).Where(func(e Entry) bool {
		return slices.ContainsFunc(windows, func(w archive.Span) bool {
			w.Replaced = e.Window.Replaced
			return w == e.Window
		})
	})
}

// Descendants returns the windows of the timelines that pass a test, and of those that have replaced them.
func (c Catalog) Descendants(isRoot func(Entry) bool) Catalog {
	timelines := map[string]bool{}
	var restores []time.Time
	for _, e := range c.In(Location).Entries {
		if isRoot(e) || timelines[e.Timeline] || slices.ContainsFunc(restores, e.Window.From.Equal) {
			if timelines[e.Timeline] = true; !e.Window.Replaced.IsZero() {
				restores = append(restores, e.Window.Replaced)
			}
		}
	}
	return c.Where(func(e Entry) bool { return timelines[e.Timeline] })
}

// Final returns the snapshots that contain all writes of a window, such as the one from before a restore or a reset.
func (c Catalog) Final(w archive.Span) Catalog {
	c = c.In(Workstation, Host).Where(func(e Entry) bool {
		inTimeline := w.Replaced.IsZero() || e.Time.Before(w.Replaced)
		return inTimeline && w.Revision > 0 && e.Revision >= w.Revision
	})
	for i := range c.Entries {
		c.Entries[i].GivenUp = false // the caller asks for that very state
	}
	return c.Current(Cluster{ID: w.Cluster, Since: w.From})
}
