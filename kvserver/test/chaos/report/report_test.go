package report_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"muster/kvserver/test/chaos/history"
	"muster/kvserver/test/chaos/report"
)

func TestFailedEpisode(t *testing.T) {
	h := history.New(1, "e")
	h.Add(&history.Operation{Key: "eg/0", Member: "m1", Call: time.Second, Return: 2 * time.Second, Answered: true, Revision: 1})
	h.Add(&history.Operation{Kind: history.Put, Key: "eg/0", Value: "lost", Member: "m1", Call: 1900 * time.Millisecond})
	e := &report.Episode{
		Number: 3, Seed: 42, Members: 3, Length: 4 * time.Second, History: h, Dir: "kept",
		Events: []report.Event{
			{At: time.Second, Member: "m1", What: "killed"},
			{At: time.Second, Member: "m2", What: "exited by itself: error: write 7 entries to /a/b: input/output error"},
			{At: time.Second, Member: "m2", What: "exited by itself: error: write 12 entries to /c: input/output error"},
		},
		Faults:     []report.Span{{Name: "kill leader", From: time.Second, To: 2 * time.Second, Recovery: 300 * time.Millisecond}},
		Leads:      []report.Lead{{Member: "m1", Term: 2}},
		Violations: []history.Violation{{Check: "stale read", Text: "an <old> value", At: 2 * time.Second, Count: 2}},
	}
	e.Count()
	var page, summary strings.Builder
	if err := e.Page(&page); err != nil {
		t.Fatal(err)
	}
	run := report.NewRun(42)
	run.Add(e)
	run.Print(&summary)
	for _, c := range []struct{ text, want string }{
		{page.String(), "stale read: an &lt;old&gt; value (and 1 more)"},
		{page.String(), "m1 leads in term 2"},
		{page.String(), "put eg/0 = lost, sent at 1.9s, outcome unknown"},
		{page.String(), `CHAOS_SEED=42 CHAOSFLAGS="-episode 3"`},
		{summary.String(), "operations 2, acknowledged 1 "},
		{summary.String(), "lost 0, stale 2, violations 2"},
		{summary.String(), "1  killed"},
		{summary.String(), "2  exited by itself"},
		{summary.String(), "2  error: write ... entries to ...: input"},
		{summary.String(), "episode 3 failed; see kept"},
	} {
		if !strings.Contains(c.text, c.want) {
			t.Errorf("missing %q in\n%s", c.want, c.text)
		}
	}
	if broken := run.Broken(); !slices.Equal(broken, []string{"stale read"}) {
		t.Errorf("the run has failed by a stale read, it says %q", broken)
	}
}
