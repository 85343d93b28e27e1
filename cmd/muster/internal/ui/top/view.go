// Package top shows what fills a store, in the terminal and on the status page.
package top

import (
	"fmt"
	"math"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"muster/cmd/muster/internal/backups"
	"muster/provision"
	"muster/provision/base/keyname"
	"muster/templates"
)

// View returns the texts and bars of a report, with at most limit names in each table.
func View(u *provision.Usage, limit int) templates.PageUsage {
	v := templates.PageUsage{Source: keyname.Printable(u.Source), Totals: totals(u), Notes: u.Notes}
	if !u.Time.IsZero() {
		v.Source += " at " + u.Time.Local().Format(backups.ZonedFormat)
	}
	v.Source += fmt.Sprintf(", revision %d", u.Revision)
	if q := u.Quota; q != nil {
		v.QuotaShare = float64(100*q.UsedBytes) / float64(q.Bytes)
		v.Quota = fmt.Sprintf("%.0f%% of the quota (%s of %s); ", math.Floor(v.QuotaShare), size(q.UsedBytes), size(q.Bytes))
		switch {
		case q.Alarm:
			v.Quota += "alarm NOSPACE: writes are refused"
		case q.SecondsUntilFull == nil:
			v.Quota += "not growing"
		default:
			v.Quota += fmt.Sprintf("full in %s at %s/s, unless it is compacted", period(*q.SecondsUntilFull), size(int64(q.GrowthPerSecond)))
		}
		for _, limited := range u.GrowthLimits {
			v.Quota += "; " + limited.String()
		}
	}
	for _, t := range []templates.PageTable{
		groupTable("RESOURCE", u.Resources, u.Bytes(), limit),
		groupTable("NAMESPACE", u.Namespaces, u.Bytes(), limit),
		groupTable("PREFIX", u.Prefixes, u.Bytes(), limit),
		largestKeys(u, limit), busiestKeys(u, limit), rewrittenKeys(u, limit),
	} {
		if len(t.Rows) > 0 {
			v.Tables = append(v.Tables, t)
		}
	}
	return v
}

// ViewWithin is View with fewer names if its text would have more than so many lines.
func ViewWithin(u *provision.Usage, limit, lines int) templates.PageUsage {
	for limit = min(limit, lines); limit > 1; limit-- {
		var text strings.Builder
		if Print(&text, View(u, limit)); strings.Count(text.String(), "\n") <= lines {
			break
		}
	}
	return View(u, max(limit, 1))
}

func totals(u *provision.Usage) string {
	text := fmt.Sprintf("%s with %s, %s with %s", english.Plural(int(u.Keys), "key", ""), size(u.LiveBytes),
		english.Plural(int(u.OldVersions), "old version", ""), size(u.OldBytes))
	if u.WritesPerSecond != nil {
		text += fmt.Sprintf(", %s writes per second over %s", rate(u.WritesPerSecond), period(u.WindowSeconds))
	}
	if u.Prefix != "" {
		text = "below " + u.Prefix + ": " + text
	}
	return text
}

// groupTable adds up the groups beyond the limit. The busiest group always has a row, however small it is.
func groupTable(title string, groups []provision.UsageGroup, total int64, limit int) templates.PageTable {
	t := templates.PageTable{Title: title, Columns: []string{"KEYS", "LIVE", "OLD", "WRITES/S"}, Bars: true}
	add := func(g provision.UsageGroup) {
		t.Rows = append(t.Rows, templates.PageRow{
			Name: g.Name, Cells: []string{humanize.Comma(g.Keys), size(g.LiveBytes), size(g.OldBytes), rate(g.WritesPerSecond)},
			LiveShare: float64(100*g.LiveBytes) / float64(max(total, 1)), OldShare: float64(100*g.OldBytes) / float64(max(total, 1)),
		})
	}
	busiest := 0
	for i, g := range groups {
		if g.WritesPerSecond != nil && *g.WritesPerSecond > *groups[busiest].WritesPerSecond {
			busiest = i
		}
	}
	var rest provision.UsageGroup
	for i, g := range groups {
		if i < limit || i == busiest {
			add(g)
		} else {
			rest.Add(g.Figures)
		}
	}
	if more := len(groups) - len(t.Rows); more > 0 {
		rest.Name = fmt.Sprintf("(%d more)", more)
		add(rest)
	}
	return t
}

func largestKeys(u *provision.Usage, limit int) templates.PageTable {
	t := templates.PageTable{Title: "LARGEST KEYS", Columns: []string{"LIVE", "OLD"}}
	for _, k := range u.LargestKeys[:min(limit, len(u.LargestKeys))] {
		live := size(k.LiveBytes)
		if k.LiveBytes == 0 {
			live = "deleted"
		}
		t.Rows = append(t.Rows, templates.PageRow{Name: k.Key, Cells: []string{live, size(k.OldBytes)}})
	}
	return t
}

func busiestKeys(u *provision.Usage, limit int) templates.PageTable {
	t := templates.PageTable{Title: "MOST WRITES NOW", Columns: []string{"WRITES/S", "BYTES/S"}}
	for _, k := range u.BusiestKeys[:min(limit, len(u.BusiestKeys))] {
		t.Rows = append(t.Rows, templates.PageRow{Name: k.Key, Cells: []string{rate(&k.WritesPerSecond), size(int64(k.BytesPerSecond))}})
	}
	return t
}

func rewrittenKeys(u *provision.Usage, limit int) templates.PageTable {
	t := templates.PageTable{Title: "MOST WRITES SO FAR", Columns: []string{"WRITES", "OLD VERSIONS"}}
	for _, k := range u.RewrittenKeys[:min(limit, len(u.RewrittenKeys))] {
		writes := humanize.Comma(k.Version)
		if k.LiveBytes == 0 {
			writes = "deleted"
		}
		t.Rows = append(t.Rows, templates.PageRow{Name: k.Key, Cells: []string{writes, humanize.Comma(k.OldVersions)}})
	}
	return t
}

func size(bytes int64) string { return humanize.IBytes(uint64(max(0, bytes))) }

func rate(perSecond *float64) string {
	switch {
	case perSecond == nil:
		return "-"
	case *perSecond > 0 && *perSecond < 0.05:
		return "<0.1"
	case *perSecond > 0 && *perSecond < 10:
		return fmt.Sprintf("%.1f", *perSecond)
	}
	return humanize.Comma(int64(math.Round(*perSecond)))
}

func period(seconds float64) string {
	const minute, hour, day = 60, 60 * 60, 24 * 60 * 60
	switch {
	case seconds < 1:
		return fmt.Sprintf("%.1f s", seconds)
	case seconds < 2*minute:
		return fmt.Sprintf("%.0f s", seconds)
	case seconds < 2*hour:
		return fmt.Sprintf("%.0f min", seconds/minute)
	case seconds < 2*day:
		return fmt.Sprintf("%.0f h", seconds/hour)
	case seconds < 365*day:
		return fmt.Sprintf("%.0f days", seconds/day)
	}
	return "more than a year"
}
