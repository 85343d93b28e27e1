package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/archive"
	"muster/provision/inventory"
)

const historyUsage = "ID of a history in the continuous backup, from muster backup list"

const identityUsage = "age identity file that decrypts the backup"

func (a *app) openBackup(ctx context.Context, cluster *inventory.Cluster, flags operationFlags, source backups.Source) (backups.Opened, error) {
	opened, err := source.Open(ctx, cluster, a.options(ctx, flags, nil))
	printLastWrite(a.err, source, opened.State)
	return opened, err
}

// printLastWrite describes a state of a continuous backup, unless it is nil.
func printLastWrite(w io.Writer, source backups.Source, state *provision.ArchivedState) {
	if state != nil {
		of := "the backup"
		if source.At != "" {
			of = "the state at " + source.At
		}
		if state.Snapshot != "" {
			printLastSeconds(w, of, state)
			return
		}
		if state.Periodic {
			fmt.Fprintf(w, "%s is the snapshot of %s%s, with revision %d; it lacks all later writes\n",
				of, state.Time.Local().Format(timeFormat+"Z07:00"), agoText(time.Since(state.Time)), state.Revision)
			return
		}
		fmt.Fprintf(w, "the last write in %s is of %s (revision %d)\n", of, state.Time.Add(time.Millisecond-1).Local().Format(timeFormat+".000Z07:00"), state.Revision)
		if source.AfterNewest(state.Spans) {
			fmt.Fprintf(w, "note: %s is after the newest state of the backup, so that state is used\n", source.At)
		}
	}
}

// printLastSeconds names the way to the earlier state, because the snapshot may contain the mistake that the operator wants to undo.
func printLastSeconds(w io.Writer, of string, state *provision.ArchivedState) {
	end := slices.MaxFunc(state.Spans, func(a, b archive.Span) int { return a.To.Compare(b.To) }).To
	fmt.Fprintf(w, "%s comes from %s (revision %d), because the backup location lacks the last writes before a restore\n", of,
		state.Snapshot, state.Revision)
	fmt.Fprintf(w, "warning: that snapshot contains all writes until %s; for the last state in the backup location, use the time %s\n",
		zoned(state.Time), end.UTC().Format(time.RFC3339Nano))
}

// chooseHistory shows the histories that could be meant, and asks for one.
func (a *app) chooseHistory(ctx context.Context, cluster *inventory.Cluster, states []provision.ArchivedState) (int, error) {
	if err := a.print.Notice(map[string]any{"time": time.Now(), "kind": "histories", "histories": states}, output.Textf("%s", historiesText(cluster, states))); err != nil {
		return 0, err
	}
	if a.output == outputJSON || !a.canPrompt() {
		var choices []string
		for _, s := range states {
			choices = append(choices, fmt.Sprintf("--history %s (%s)", s.History, keysOf(s)))
		}
		return 0, usage.Error(fmt.Errorf("the backup has %d histories that could be meant", len(states)), "pass "+strings.Join(choices, " or "))
	}
	text, err := a.readLine(ctx, "Type the number or the ID of the history to restore: ")
	if err != nil {
		return 0, err
	}
	var meant []int
	for i, s := range states {
		if text == strconv.Itoa(i+1) || text == archive.ShortID(s.History) || text == s.History {
			meant = append(meant, i)
		}
	}
	if len(meant) != 1 {
		return 0, errors.New("no history was chosen; nothing was changed")
	}
	return meant[0], nil
}

func historiesText(cluster *inventory.Cluster, states []provision.ArchivedState) string {
	var b strings.Builder
	b.WriteString("the backup has several histories, and none of them is known to replace the others:\n")
	for i, s := range states {
		last := archive.Span{Cluster: s.Cluster, History: s.History}
		if len(s.Spans) > 0 {
			last = s.Spans[len(s.Spans)-1]
		}
		fmt.Fprintf(&b, "  %d  %s: last write %s, revision %d, %s\n", i+1, backups.HistoryTitle(cluster, last), s.Time.Add(time.Second-1).Local().Format(timeFormat), s.Revision, keysOf(s))
	}
	return b.String()
}

func keysOf(s provision.ArchivedState) string {
	if s.Problem != "" {
		return s.Problem
	}
	return count(s.Keys, "key")
}

const timeFormat = backups.TimeFormat

// roundedUp shows the time of a write, so that the state at the time that is shown has the write.
func roundedUp(t time.Time) string { return zoned(t.Add(time.Second - 1)) }

func zoned(t time.Time) string { return t.Local().Format(backups.ZonedFormat) }
