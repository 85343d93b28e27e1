// Package report tells of episodes: one line each, a summary, and a page for
// each that failed.
package report

import (
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"muster/kvserver/test/chaos/history"
)

// Event is something that happened to a member.
type Event struct {
	At           time.Duration
	Member, What string
}

// Span is a fault from its beginning to its end, and how long the cluster then
// took until every member was healthy; 0 if that was not waited for.
type Span struct {
	Name     string
	From, To time.Duration
	Recovery time.Duration
}

// Lead is who led from a moment on.
type Lead struct {
	At     time.Duration
	Member string
	Term   uint64
}

// Episode is what came out of one episode.
type Episode struct {
	Number, Members int
	Seed            uint64
	Length          time.Duration
	History         *history.History
	Events          []Event
	Faults          []Span
	Leads           []Lead
	Violations      []history.Violation
	// Acknowledged and Unknown count requests; reads that failed are in none.
	Acknowledged, Unknown   int
	LongestGap, Unavailable time.Duration
	Dir                     string // what was kept of a failed episode
}

// Line is the episode in short.
func (e *Episode) Line() string {
	var faults []string
	for _, fault := range e.Faults {
		faults = append(faults, fault.Name)
	}
	verdict := "ok"
	if len(e.Violations) > 0 {
		verdict = "VIOLATION"
	}
	return fmt.Sprintf("episode %d: %s, %d members, %.1f s, %d acknowledged (%.0f/s), unavailable %d ms, %s",
		e.Number, verdict, e.Members, e.Length.Seconds(), e.Acknowledged, float64(e.Acknowledged)/e.Length.Seconds(), e.Unavailable.Milliseconds(), strings.Join(faults, "; "))
}

// Run adds up episodes.
type Run struct {
	Seed uint64
	// Responsive is the time in which the machine was not overloaded.
	Responsive time.Duration

	begun    time.Time
	episodes int
	failed   []*Episode

	acknowledged, unknown   int
	unavailable, longestGap time.Duration
	broken                  map[string]int // by check
	counts                  map[string]int // of events
	recoveries              map[string][]time.Duration
	reasons                 map[string]int // why members exited by themselves, without what varies
}

// varies are the parts of an error that differ each time: paths and numbers.
var varies = regexp.MustCompile(`/[^\s:]+|\b[0-9a-f]*[0-9][0-9a-f]*\b`)

// longestReason is how much of an error the summary has.
const longestReason = 150

// NewRun begins a run.
func NewRun(seed uint64) *Run {
	return &Run{Seed: seed, begun: time.Now(), broken: map[string]int{}, counts: map[string]int{}, recoveries: map[string][]time.Duration{}, reasons: map[string]int{}}
}

// Add takes an episode into account.
func (r *Run) Add(e *Episode) {
	r.episodes++
	r.acknowledged += e.Acknowledged
	r.unknown += e.Unknown
	r.unavailable += e.Unavailable
	r.longestGap = max(r.longestGap, e.LongestGap)
	if len(e.Violations) > 0 {
		r.failed = append(r.failed, e)
	}
	for _, violation := range e.Violations {
		r.broken[violation.Check] += violation.Count
	}
	for _, event := range e.Events {
		what, why, found := strings.Cut(event.What, ": ")
		r.counts[what]++
		if found {
			why = varies.ReplaceAllString(why, "...")
			r.reasons[why[:min(len(why), longestReason)]]++
		}
	}
	for _, fault := range e.Faults {
		if fault.Recovery > 0 {
			r.recoveries[fault.Name] = append(r.recoveries[fault.Name], fault.Recovery)
		}
	}
}

// Failed tells whether any promise was broken.
func (r *Run) Failed() bool { return len(r.failed) > 0 }

// Failures is how many episodes have failed.
func (r *Run) Failures() int { return len(r.failed) }

// Broken names the checks that have found violations.
func (r *Run) Broken() []string { return slices.Sorted(maps.Keys(r.broken)) }

// Print writes the summary.
func (r *Run) Print(w io.Writer) {
	elapsed := time.Since(r.begun)
	fmt.Fprintf(w, "\nseed %d, %d episodes in %v\n", r.Seed, r.episodes, elapsed.Round(time.Second))
	fmt.Fprintf(w, "operations %d, acknowledged %d (%.0f/s), outcome unknown %d\n", r.acknowledged+r.unknown, r.acknowledged, float64(r.acknowledged)/elapsed.Seconds(), r.unknown)
	violations := 0
	for _, count := range r.broken {
		violations += count
	}
	fmt.Fprintf(w, "lost %d, stale %d, violations %d\n", r.broken["lost write"], r.broken["stale read"], violations)
	fmt.Fprintf(w, "unavailable for %d ms in total, longest %d ms\n", r.unavailable.Milliseconds(), r.longestGap.Milliseconds())
	fmt.Fprintf(w, "the machine was overloaded for %v, which the liveness checks did not count\n", (elapsed - r.Responsive).Round(time.Second))
	fmt.Fprintln(w, "\nevents of members")
	for _, what := range slices.Sorted(maps.Keys(r.counts)) {
		fmt.Fprintf(w, "  %6d  %s\n", r.counts[what], what)
	}
	if len(r.reasons) > 0 {
		fmt.Fprintln(w, "\nreasons for unexpected exits of members")
	}
	for _, why := range slices.Sorted(maps.Keys(r.reasons)) {
		fmt.Fprintf(w, "  %6d  %s\n", r.reasons[why], why)
	}
	fmt.Fprintln(w, "\nrecovery in ms    times  median     max")
	for _, name := range slices.Sorted(maps.Keys(r.recoveries)) {
		if strings.Contains(name, " + ") {
			continue
		}
		times := slices.Sorted(slices.Values(r.recoveries[name]))
		fmt.Fprintf(w, "  %-18s %4d  %6d  %6d\n", name, len(times), times[len(times)/2].Milliseconds(), times[len(times)-1].Milliseconds())
	}
	for _, e := range r.failed {
		fmt.Fprintf(w, "\nepisode %d failed; see %s\n", e.Number, e.Dir)
		for _, violation := range e.Violations {
			fmt.Fprintf(w, "  %s\n", violation)
		}
	}
}

// Violate adds a violation that shows now.
func (e *Episode) Violate(check, format string, args ...any) {
	e.Violations = append(e.Violations, history.Violation{Check: check, Text: fmt.Sprintf(format, args...), At: e.History.Now(), Count: 1})
}

// Count fills in the numbers, once the clients have stopped.
func (e *Episode) Count() {
	for _, o := range e.History.Operations() {
		if o.Answered {
			e.Acknowledged++
		} else {
			e.Unknown++
		}
	}
	e.LongestGap, e.Unavailable = e.History.LongestGap(Outage)
}

// Outage is the shortest pause between acknowledged writes that counts as time
// in which the cluster was unavailable.
const Outage = 250 * time.Millisecond
