package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

type direction bool

const (
	higherIsBetter direction = true
	lowerIsBetter  direction = false
)

// row is one quantity with what each server showed in each round.
type row struct {
	name, unit string
	better     direction
	seen       map[string][]float64
}

// table keeps its rows in the order of their first measurement.
type table struct {
	rows *[]*row
	// references are the names of the servers that musterd is compared with.
	references []string
}

func (t table) add(name, unit string, better direction, kind string, value float64) {
	for _, r := range *t.rows {
		if r.name == name {
			r.seen[kind] = append(r.seen[kind], value)
			return
		}
	}
	*t.rows = append(*t.rows, &row{name: name, unit: unit, better: better, seen: map[string][]float64{kind: {value}}})
}

// count adds up the rounds, because a median would hide a rare event.
func (t table) count(name, kind string, events uint64) {
	for _, r := range *t.rows {
		if r.name == name && len(r.seen[kind]) > 0 {
			r.seen[kind][0] += float64(events)
			return
		}
	}
	t.add(name, "", lowerIsBetter, kind, float64(events))
}

func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	middle := len(sorted) / 2
	if len(sorted)%2 == 0 {
		return (sorted[middle-1] + sorted[middle]) / 2
	}
	return sorted[middle]
}

// print writes a Markdown table.
func (t table) print(w io.Writer) error {
	head, rule := []string{"what", "unit"}, []string{"---", "---"}
	for _, kind := range t.kinds() {
		head, rule = append(head, kind), append(rule, "---:")
	}
	for _, reference := range t.references {
		head, rule = append(head, "ratio to "+reference), append(rule, "---")
	}
	lines := [][]string{head, rule}
	for _, r := range *t.rows {
		line := []string{r.name, r.unit}
		for _, kind := range t.kinds() {
			line = append(line, r.figure(kind))
		}
		for _, reference := range t.references {
			line = append(line, r.comparison(reference))
		}
		lines = append(lines, line)
	}
	return printLines(w, lines)
}

func (t table) kinds() []string { return append(slices.Clone(t.references), "musterd") }

func (r *row) figure(kind string) string {
	if len(r.seen[kind]) == 0 {
		return "-"
	}
	return format(median(r.seen[kind]))
}

// ratio is above 1 when musterd is ahead, whichever way the quantity counts.
func (r *row) ratio(other, musterd float64) (ratio float64, ok bool) {
	if other == 0 || musterd == 0 {
		return 0, false
	}
	if r.better == lowerIsBetter {
		return other / musterd, true
	}
	return musterd / other, true
}

// comparison has the ratio of the medians, and its spread: the lowest and the highest ratio of the measurements
// that followed each other. musterd is behind if that spread lies below 1.
func (r *row) comparison(reference string) string {
	others, own := r.seen[reference], r.seen["musterd"]
	ratio, ok := r.ratio(median(others), median(own))
	if !ok {
		return "-"
	}
	var ratios []float64
	for i := range min(len(others), len(own)) {
		if ratio, ok := r.ratio(others[i], own[i]); ok {
			ratios = append(ratios, ratio)
		}
	}
	if len(ratios) < 2 {
		return fmt.Sprintf("%.2f", ratio)
	}
	text := fmt.Sprintf("%.2f (%.2f to %.2f)", ratio, slices.Min(ratios), slices.Max(ratios))
	if slices.Max(ratios) < 0.995 { // as it is printed
		text += " **behind**"
	}
	return text
}

// growthName begins the name of a row that is measured for several numbers of keys.
func growthName(keys int) string { return fmt.Sprintf("%d keys: ", keys) }

// printGrowth writes a table with a column for each number of keys.
func (t table) printGrowth(w io.Writer, keys []int) error {
	head, rule := []string{"what", "unit"}, []string{"---", "---"}
	for _, kind := range t.kinds() {
		for _, n := range keys {
			head, rule = append(head, fmt.Sprintf("%s, %g M", kind, float64(n)/1e6)), append(rule, "---:")
		}
	}
	lines := [][]string{head, rule}
	for _, first := range *t.rows {
		name, ok := strings.CutPrefix(first.name, growthName(keys[0]))
		if !ok {
			continue
		}
		line := []string{name, first.unit}
		for _, kind := range t.kinds() {
			for _, n := range keys {
				i := slices.IndexFunc(*t.rows, func(r *row) bool { return r.name == growthName(n)+name })
				line = append(line, format(median((*t.rows)[i].seen[kind])))
			}
		}
		lines = append(lines, line)
	}
	return printLines(w, lines)
}

// printLines writes a Markdown table. Columns under "---:" are aligned to the right.
func printLines(w io.Writer, lines [][]string) error {
	widths := make([]int, len(lines[0]))
	for _, line := range lines {
		for i, cell := range line {
			widths[i] = max(widths[i], len(cell))
		}
	}
	for _, line := range lines {
		var text strings.Builder
		for i, cell := range line {
			if lines[1][i] == "---" {
				fmt.Fprintf(&text, "| %-*s ", widths[i], cell)
			} else {
				fmt.Fprintf(&text, "| %*s ", widths[i], cell)
			}
		}
		if _, err := fmt.Fprintln(w, text.String()+"|"); err != nil {
			return err
		}
	}
	return nil
}

func format(value float64) string {
	switch {
	case value >= 100:
		return strings.TrimSuffix(fmt.Sprintf("%.0f", value), ".")
	case value >= 1:
		return fmt.Sprintf("%.1f", value)
	}
	return fmt.Sprintf("%.3f", value)
}

// quantile returns a percentile of values.
func quantile(values []float64, percent int) float64 {
	slices.Sort(values)
	return values[(len(values)*percent+99)/100-1]
}
func milliseconds(since time.Time) float64 { return float64(time.Since(since).Microseconds()) / 1000 }
