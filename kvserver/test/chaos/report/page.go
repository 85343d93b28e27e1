package report

import (
	_ "embed" // the page's template
	"fmt"
	"html/template"
	"io"
	"slices"
	"time"

	"muster/kvserver/test/chaos/history"
)

//go:embed page.html
var pageText string

var page = template.Must(template.New("page").Parse(pageText))

const (
	left, width = 90, 1300 // of the timeline, in pixels
	rowHeight   = 22
	// slice is the time that one bar of a client's requests stands for.
	slice = 100 * time.Millisecond
	// around is how far from the violation requests are listed, and most how many.
	around = 300 * time.Millisecond
	most   = 400
)

type bar struct {
	X, Y, W, H, Opacity float64
	Colour, Text        string
}

type mark struct {
	X, Y, Y2     float64
	Colour, Text string
}

type label struct {
	X, Y float64
	Text string
}

// drawing is what the template shows.
type drawing struct {
	*Episode
	Title         string
	Width, Height int
	Grid, Labels  []label
	Bars          []bar
	Marks         []mark
	Around        string
	Operations    []*history.Operation

	length time.Duration
}

func (d *drawing) x(at time.Duration) float64 {
	return left + (width-left)*at.Seconds()/d.length.Seconds()
}

// row begins a row and returns its upper edge.
func (d *drawing) row(name string) float64 {
	y := float64(d.Height)
	d.Height += rowHeight
	d.Labels = append(d.Labels, label{Y: y + 15, Text: name})
	return y
}

func (d *drawing) span(y float64, from, to time.Duration, colour string, opacity float64, text string) {
	d.Bars = append(d.Bars, bar{X: d.x(from), Y: y + 2, W: max(1, d.x(to)-d.x(from)), H: rowHeight - 4, Colour: colour, Opacity: opacity, Text: text})
}

// Page writes one HTML page that tells all about the episode.
func (e *Episode) Page(w io.Writer) error {
	d := &drawing{
		Episode: e, Title: fmt.Sprintf("Episode %d of seed %d", e.Number, e.Seed),
		Width: width + 20, Height: rowHeight, length: max(e.Length, time.Second),
	}
	for at := time.Duration(0); at <= d.length; at += time.Second {
		d.Grid = append(d.Grid, label{X: d.x(at), Text: fmt.Sprintf("%d s", at/time.Second)})
	}
	y := d.row("faults")
	for _, fault := range e.Faults {
		d.span(y, fault.From, fault.To, "#777", 0.6, fmt.Sprintf("%s, healthy %v later", fault.Name, fault.Recovery.Round(time.Millisecond)))
	}
	d.members()
	d.clients()
	for _, violation := range e.Violations {
		if violation.At != 0 {
			d.Marks = append(d.Marks, mark{X: d.x(violation.At), Y2: float64(d.Height), Colour: "#c00", Text: violation.String()})
		}
	}
	d.list()
	return page.Execute(w, d)
}

func (d *drawing) members() {
	var names []string
	for _, event := range d.Events {
		names = append(names, event.Member)
	}
	for _, lead := range d.Leads {
		names = append(names, lead.Member)
	}
	slices.Sort(names)
	rows := map[string]float64{}
	for _, name := range slices.Compact(names) {
		rows[name] = d.row(name)
	}
	for i, lead := range d.Leads {
		end := d.length
		if i+1 < len(d.Leads) {
			end = d.Leads[i+1].At
		}
		d.span(rows[lead.Member], lead.At, end, "#36c", 0.35, fmt.Sprintf("%s leads in term %d", lead.Member, lead.Term))
	}
	for _, event := range d.Events {
		y := rows[event.Member]
		d.Marks = append(d.Marks, mark{X: d.x(event.At), Y: y + 2, Y2: y + rowHeight - 2, Colour: "#333", Text: event.What})
	}
}

// clients draws how many requests of each client were answered when, and how many
// were not.
func (d *drawing) clients() {
	type cell struct {
		client int
		at     time.Duration
	}
	type count struct{ acknowledged, unknown int }
	cells, busiest := map[cell]*count{}, 1
	clients := map[int]float64{}
	for _, o := range d.History.Operations() {
		clients[o.Client] = 0
		at := cell{o.Client, o.Call.Truncate(slice)}
		if cells[at] == nil {
			cells[at] = &count{}
		}
		if o.Answered {
			cells[at].acknowledged++
		} else {
			cells[at].unknown++
		}
		busiest = max(busiest, cells[at].acknowledged)
	}
	for client := range len(clients) {
		clients[client] = d.row(fmt.Sprintf("client %d", client))
	}
	for at, n := range cells {
		text := fmt.Sprintf("%d acknowledged, %d unknown", n.acknowledged, n.unknown)
		if n.acknowledged > 0 {
			d.span(clients[at.client], at.at, at.at+slice, "#2a2", 0.2+0.8*float64(n.acknowledged)/float64(busiest), text)
		}
		if n.unknown > 0 {
			d.span(clients[at.client], at.at, at.at+slice/3, "#d22", 0.8, text)
		}
	}
}

// list chooses the requests around the first violation, or the last ones.
func (d *drawing) list() {
	at := d.length
	for _, violation := range d.Violations {
		if violation.At != 0 {
			at = violation.At
			break
		}
	}
	d.Around = fmt.Sprintf("around %v", at.Round(time.Millisecond))
	for _, o := range d.History.Operations() {
		if o.Call < at+around && (o.Return > at-around || !o.Answered && o.Call > at-around) && len(d.Operations) < most {
			d.Operations = append(d.Operations, o)
		}
	}
	slices.SortFunc(d.Operations, func(a, b *history.Operation) int { return int(a.Call - b.Call) })
}
