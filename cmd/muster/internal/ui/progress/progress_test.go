package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"muster/kvserver/test/support/manual"
	"muster/provision"
)

// The live display shows the progress of a transfer, also for a host without a line.
func TestLiveProgress(t *testing.T) {
	out := newWaitingWriter("controller-1  musterd: 12 MiB of 29 MiB, 4.0 MiB/s")
	r := newLiveReporter(out, textWriter{}.wrap, 0, []string{"controller-0"}, false)
	r.Report(provision.Event{
		Kind: provision.EventProgress, Step: "programs", Host: "controller-1", Text: "musterd: 12 MiB of 29 MiB, 4.0 MiB/s",
	})
	out.wait(t)
	r.stop(true)
}

func TestLiveProgressFitsTheTerminal(t *testing.T) {
	const columns, host = 60, "ip-10-240-0-10.eu-central-1.compute.internal"
	out := newWaitingWriter(host)
	r := newLiveReporter(out, textWriter{}.wrap, columns, []string{host}, true)
	out.wait(t)
	r.stop(true)
	for row := range strings.SplitSeq(manual.OnScreen(out.String()), "\n") {
		if len(row) > columns {
			t.Errorf("a row has %d columns: %q", len(row), row)
		}
	}
}

// Without a terminal, a long transfer has a line every ten seconds, and a short one has none.
func TestPlainProgress(t *testing.T) {
	var out collected
	r := &plainReporter{out: &out}
	r.Report(provision.Event{Kind: provision.EventStarted, Step: "roll"})
	for second := range 25 {
		e := provision.Event{Time: time.Unix(int64(second), 0), Kind: provision.EventProgress, Step: "roll",
			Host: "controller-0", Text: fmt.Sprintf("snapshot: %d MiB of 25 MiB", second)}
		r.Report(e)
		if second < 9 {
			e.Host = "controller-1"
			r.Report(e)
		}
	}
	want := `cluster: restarting members one at a time
controller-0: snapshot: 10 MiB of 25 MiB
controller-0: snapshot: 20 MiB of 25 MiB
`
	if string(out) != want {
		t.Errorf("got\n%swant\n%s", out, want)
	}
}

// A step of the whole cluster has a heading only if it has output or can take long
// without any.
func TestPlainHeadings(t *testing.T) {
	var out collected
	r := &plainReporter{out: &out}
	for _, e := range []provision.Event{
		{Kind: provision.EventStarted, Step: "plan"},
		{Kind: provision.EventDone, Step: "plan"},
		{Kind: provision.EventStarted, Step: "roll"},
		{Kind: provision.EventChanged, Step: "roll", Host: "controller-0", Text: "restarted musterd.service"},
		{Kind: provision.EventChanged, Step: "roll", Host: "controller-1", Text: "restarted musterd.service"},
		{Kind: provision.EventDone, Step: "roll"},
		{Kind: provision.EventStarted, Step: "members"},
		{Kind: provision.EventFailed, Step: "members", Host: "controller-2"},
		{Kind: provision.EventStarted, Step: "confirm"},
		{Kind: provision.EventFailed, Step: "confirm"},
		{Kind: provision.EventStarted, Step: "verify"},
		{Kind: provision.EventDone, Step: "verify"},
	} {
		r.Report(e)
	}
	want := `cluster: restarting members one at a time
controller-0: restarted musterd.service
controller-1: restarted musterd.service
controller-2: adding and removing members failed
cluster: verifying the cluster
`
	if string(out) != want {
		t.Errorf("got\n%swant\n%s", out, want)
	}
}

// After the plan, the files of a host share a line. Other changes keep theirs.
func TestBriefProgress(t *testing.T) {
	var out collected
	r := &plainReporter{out: &out, brief: true}
	for _, e := range []provision.Event{
		{Step: "files", Host: "a", Text: "wrote ca.crt"}, {Step: "files", Host: "b", Text: "wrote ca.crt"}, {Step: "files", Host: "a", Text: "wrote peer.crt"},
		{Step: "make room", Host: "a", Text: "moved the data aside"},
	} {
		e.Kind = provision.EventChanged
		r.Report(e)
	}
	if want := "a: installing files\nb: installing files\na: moved the data aside\n"; string(out) != want {
		t.Errorf("got\n%swant\n%s", out, want)
	}
}
