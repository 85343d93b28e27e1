package progress

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/kvserver/test/support/manual"
	"muster/kvserver/test/support/wait"
	"muster/provision"
)

// syncBuffer takes the output of a live display while a test reads it.
type syncBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func (b *syncBuffer) await(t *testing.T, text string) {
	t.Helper()
	wait.Eventually(t, "the display shows "+text, func() bool { return strings.Contains(b.String(), text) })
}

// The live display shows the progress of a transfer, also for a host without a line.
func TestLiveProgress(t *testing.T) {
	out := new(syncBuffer)
	r := newLiveReporter(out, strings.Clone, 0, []string{"controller-0"}, false)
	r.Report(provision.Event{
		Kind: provision.EventProgress, Step: "programs", Host: "controller-1", Text: "musterd: 12 MiB of 29 MiB, 4.0 MiB/s",
	})
	out.await(t, "controller-1  musterd: 12 MiB of 29 MiB, 4.0 MiB/s")
	r.Stop(true)
}

func TestLiveProgressFitsTheTerminal(t *testing.T) {
	const columns, host = 60, "ip-10-240-0-10.eu-central-1.compute.internal"
	out := new(syncBuffer)
	r := newLiveReporter(out, strings.Clone, columns, []string{host}, true)
	out.await(t, host)
	r.Stop(true)
	for row := range strings.SplitSeq(manual.OnScreen(out.String()), "\n") {
		if len(row) > columns {
			t.Errorf("a row has %d columns: %q", len(row), row)
		}
	}
}

// Without a terminal, a long transfer has a line every ten seconds, and a short one has none.
func TestPlainProgress(t *testing.T) {
	var out strings.Builder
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
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}

// A step of the whole cluster has a heading only if it has output or can take long
// without any.
func TestPlainHeadings(t *testing.T) {
	var out strings.Builder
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
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}

// After the plan, the files of a host share a line. Other changes keep theirs.
func TestBriefProgress(t *testing.T) {
	var out strings.Builder
	r := &plainReporter{out: &out, brief: true}
	for _, e := range []provision.Event{
		{Step: "files", Host: "a", Text: "wrote ca.crt"}, {Step: "files", Host: "b", Text: "wrote ca.crt"},
		{Step: "files", Host: "a", Text: "wrote peer.crt"},
		{Step: "make room", Host: "a", Text: "moved the data aside"},
	} {
		e.Kind = provision.EventChanged
		r.Report(e)
	}
	if want := "a: installing files\nb: installing files\na: moved the data aside\n"; out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}
