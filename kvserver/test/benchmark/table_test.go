package main

import (
	"strings"
	"testing"
)

func TestTableComparesWithItsReference(t *testing.T) {
	results := table{new([]*row), "variant"}
	for _, round := range [][2]float64{{4, 2}, {9, 3}, {6, 4}} {
		results.add("time", "s", lowerIsBetter, "variant", round[0])
		results.add("time", "s", lowerIsBetter, "musterd", round[1])
	}
	var text strings.Builder
	if err := results.print(&text); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(text.String()), " ")
	for _, want := range []string{"| what | variant | musterd |", "| time | 6.0 | 3.0 | s | 2.00 | 1.50 to 3.00 |"} {
		if !strings.Contains(got, want) {
			t.Errorf("the table lacks %q:\n%s", want, &text)
		}
	}
}
