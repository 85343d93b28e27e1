package main

import (
	"image/color"
	"slices"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
)

// draw writes a chart with one bar for each row: its ratio.
func (t table) draw(file string) error {
	var ratios plotter.Values
	var names []string
	for _, r := range slices.Backward(*t.rows) { // the first row is at the top
		if ratio, ok := r.ratio(t.reference); ok {
			ratios, names = append(ratios, min(ratio, longestBar)), append(names, r.name)
		}
	}
	p := plot.New()
	p.Title.Text = "musterd compared with " + t.reference + " (1 = equal, longer is better)"
	bars, err := plotter.NewBarChart(ratios, vg.Points(9))
	if err != nil {
		return err
	}
	bars.Horizontal = true
	bars.Color = color.RGBA{R: 0x32, G: 0x6c, B: 0xe5, A: 0xff}
	bars.LineStyle.Width = 0
	equal, err := plotter.NewLine(plotter.XYs{{X: 1, Y: -0.5}, {X: 1, Y: float64(len(ratios)) - 0.5}})
	if err != nil {
		return err
	}
	equal.Width = vg.Points(1)
	p.Add(plotter.NewGrid(), bars, equal)
	p.NominalY(names...)
	p.X.Min, p.X.Max = 0, longestBar
	return p.Save(9*vg.Inch, vg.Length(len(ratios))*vg.Points(14)+vg.Inch, file)
}

// longestBar keeps very large ratios from hiding the others.
const longestBar = 5
