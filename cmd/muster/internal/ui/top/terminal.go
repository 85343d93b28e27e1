package top

import (
	"fmt"
	"io"
	"math"
	"strings"
	"sync"

	"github.com/jedib0t/go-pretty/v6/text"

	"muster/templates"
)

// Widths in characters. Longer names are cut; JSON has them whole.
const (
	barWidth   = 20
	groupWidth = 56
	keyWidth   = 300
)

// Print writes a view as text.
func Print(w io.Writer, v templates.PageUsage) {
	fmt.Fprintf(w, "%s\n%s\n", v.Source, v.Totals)
	if v.Quota != "" {
		fmt.Fprintf(w, "%s %s\n", gauge(v.QuotaShare), v.Quota)
	}
	for _, t := range v.Tables {
		fmt.Fprintln(w)
		printTable(w, t)
	}
	if len(v.Notes) > 0 {
		fmt.Fprintln(w)
	}
	for _, note := range v.Notes {
		fmt.Fprintf(w, "note: %s\n", note)
	}
}

// printTable prints the names of groups first, and those of keys, which can be long, last.
func printTable(w io.Writer, t templates.PageTable) {
	rows := append([]templates.PageRow{{Name: t.Title, Cells: t.Columns}}, t.Rows...)
	nameWidth, widths := 0, make([]int, len(t.Columns))
	for _, row := range rows {
		nameWidth = min(groupWidth, max(nameWidth, text.StringWidth(row.Name)))
		for i, cell := range row.Cells {
			widths[i] = max(widths[i], len(cell))
		}
	}
	for at, row := range rows {
		var cells string
		for i, cell := range row.Cells {
			cells += fmt.Sprintf("%*s  ", widths[i], cell)
		}
		if !t.Bars {
			fmt.Fprintln(w, cells+text.Snip(row.Name, keyWidth, "..."))
			continue
		}
		bar := "█ live ░ old"
		if live := blocks(row.LiveShare); at > 0 {
			bar = strings.Repeat("█", live) + strings.Repeat("░", blocks(row.LiveShare+row.OldShare)-live)
		}
		fmt.Fprintln(w, strings.TrimRight(text.Pad(text.Snip(row.Name, groupWidth, "..."), nameWidth, ' ')+"  "+cells+bar, " "))
	}
}

func blocks(percent float64) int { return int(math.Round(min(percent, 100) * barWidth / 100)) }

func gauge(percent float64) string {
	return "[" + strings.Repeat("█", blocks(percent)) + strings.Repeat(" ", barWidth-blocks(percent)) + "]"
}

// ProgressBar is one line on a terminal.
type ProgressBar struct {
	Out io.Writer

	mu       sync.Mutex
	activity string
	percent  int
	ended    bool
}

// clearLine moves the cursor to the beginning of its line, and clears the line.
const clearLine = "\r\x1b[K"

// Show shows which share of an activity is done. It writes only if the line changes.
func (b *ProgressBar) Show(activity string, share float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if percent := int(100 * share); !b.ended && (activity != b.activity || percent != b.percent) {
		b.activity, b.percent = activity, percent
		fmt.Fprintf(b.Out, "%s%s %3d%% %s", clearLine, gauge(float64(percent)), percent, activity)
	}
}

// End removes the line, and Show has no effect afterwards.
func (b *ProgressBar) End() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.ended && b.activity != "" {
		fmt.Fprint(b.Out, clearLine)
	}
	b.ended = true
}
