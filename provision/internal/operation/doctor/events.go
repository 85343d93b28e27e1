package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/journal"
)

// Event is a slow period, an election, or a start or stop of a member.
type Event struct {
	// Time is by the clock of the host.
	Time time.Time `json:"time"`
	Host string    `json:"host"`
	// Kind is "slow", "election", "start", "restart" or "stop".
	Kind string `json:"kind"`
	// Text has the cause and the figures.
	Text string `json:"text"`
}

const (
	eventWindow = 24 * time.Hour
	election    = "election"
)

// lastDay lists the events in the log of a host.
func (d *doctor) lastDay(ctx context.Context, h *engine.Host) {
	if !h.Facts.Unit.Loaded {
		return
	}
	fix := "run muster logs " + h.Name + " --since 1d"
	entries, err := readLog(ctx, h, time.Now().Add(h.Facts.ClockOffset-eventWindow))
	switch {
	case err != nil:
		d.warn(diagnosis.NotChecked, h.Name, "the events of the last day are unknown: "+err.Error(),
			"repair what keeps the log from being read; for the error, "+fix)
	case len(entries) == maxLogLines:
		d.warn(diagnosis.NotChecked, h.Name, "the log has too many events; those before "+entries[0].Time.Format(time.RFC3339)+" are not listed", fix)
	}
	d.addEvents(h.Name, slices.Concat(restarts(entries), elections(entries), d.slowEvents(slowPeriods(entries))))
}

// sameElection is how far the times may differ at which members note one election.
const sameElection = 5 * time.Second

// rememberedEvents adds what the members know since their start. That is newer than their logs, and
// does not depend on the settings of the log or on SSH.
func (d *doctor) rememberedEvents() {
	for _, h := range d.status.Hosts {
		events := d.slowEvents(h.Condition.OrZero().SlowPeriods)
		d.report.Events = slices.DeleteFunc(d.report.Events, func(logged Event) bool {
			return logged.Host == h.Name && slices.ContainsFunc(events, func(e Event) bool { return e.Kind == logged.Kind && e.Time.Equal(logged.Time) })
		})
		for _, at := range h.Condition.OrZero().LeaderChanges {
			if !slices.ContainsFunc(d.report.Events, func(e Event) bool { return e.Kind == election && e.Time.Sub(at).Abs() < sameElection }) {
				events = append(events, Event{Time: at, Kind: election, Text: "saw the leader change"})
			}
		}
		d.addEvents(h.Name, events)
	}
}

func (d *doctor) addEvents(host string, events []Event) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range events {
		e.Host = host
		d.report.Events = append(d.report.Events, e)
	}
	slices.SortStableFunc(d.report.Events, func(a, b Event) int { return a.Time.Compare(b.Time) })
}

var failureLine = regexp.MustCompile("^(" + logFailures + ").*|(" + logExits + ").*")

// restarts gives each start the first failure since the start before. Later failures are its consequences.
func restarts(entries []journal.Entry) (events []Event) {
	var ended time.Time
	var failure string
	const requested = "stopped on request"
	for _, e := range entries {
		switch message := attributes(e.Message)["msg"]; {
		case message == logReady && ended.IsZero():
			events = append(events, Event{Time: e.Time, Kind: "start", Text: "began to serve"})
		case message == logReady:
			text := fmt.Sprintf("served again after %v; %s", round(e.Time.Sub(ended)), cmp.Or(failure, requested))
			events = append(events, Event{Time: ended, Kind: "restart", Text: text})
			ended, failure = time.Time{}, ""
		case message == logStopping || message == logEtcdStopping || failureLine.MatchString(e.Message):
			ended, failure = cmp.Or(ended, e.Time), cmp.Or(failure, failureLine.FindString(e.Message))
		}
	}
	if !ended.IsZero() {
		events = append(events, Event{Time: ended, Kind: "stop", Text: cmp.Or(failure, requested)})
	}
	return events
}

func elections(entries []journal.Entry) (events []Event) {
	for _, e := range entries {
		a := attributes(e.Message)
		if _, term, ofEtcd := strings.Cut(a["msg"], logEtcdLeader+" "); ofEtcd || a["msg"] == logLeader {
			events = append(events, Event{Time: e.Time, Kind: election, Text: "became the leader in term " + cmp.Or(term, a["term"])})
		}
	}
	return events
}

// slowPeriods returns a period for each line about one. A figure that a line lacks is zero.
func slowPeriods(entries []journal.Entry) (periods []report.SlowPeriod) {
	for _, e := range entries {
		a := attributes(e.Message)
		begin, err := time.Parse(time.RFC3339, a[report.SlowKeyBegin])
		if err != nil || a["msg"] != report.SlowPeriodBegan && a["msg"] != report.SlowPeriodEnded {
			continue
		}
		p := report.SlowPeriod{Begin: begin, Cause: report.SlowCause(a[report.SlowKeyCause]), Peer: a[report.SlowKeyPeer]}
		p.End, _ = time.Parse(time.RFC3339, a[report.SlowKeyEnd])
		p.Requests, _ = strconv.Atoi(a[report.SlowKeyRequests])
		p.Longest, _ = time.ParseDuration(a[report.SlowKeyLongest])
		periods = append(periods, p)
	}
	return periods
}

// slowEvents describes each period by its last record.
func (d *doctor) slowEvents(periods []report.SlowPeriod) []Event {
	byBegin := map[int64]Event{}
	for _, p := range periods {
		cause, length := string(p.Cause), "no end is recorded"
		if p.Peer != "" {
			cause += " " + d.hostOf(p.Peer)
		}
		if !p.End.IsZero() {
			length = fmt.Sprint("lasted ", round(p.End.Sub(p.Begin)))
		}
		text := fmt.Sprintf("cause: %s; %s; slow requests: %d, up to %v", cause, length, p.Requests, round(p.Longest))
		byBegin[p.Begin.UnixNano()] = Event{Time: p.Begin, Kind: "slow", Text: text}
	}
	return slices.Collect(maps.Values(byBegin))
}

// hostOf returns the name of a member, or its ID if no host has it.
func (d *doctor) hostOf(member string) string {
	for _, h := range d.status.Hosts {
		if h.Facts.OrZero().MemberID == member {
			return h.Name
		}
	}
	return member
}
