package view

import (
	"fmt"
	"io"
	"slices"
	"time"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/provision"
	"muster/provision/archive"
)

// PrintLastWrite describes a state of a continuous backup, unless it is nil.
func PrintLastWrite(w io.Writer, source backups.Source, state *provision.ArchivedState) {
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
				of, state.Time.Local().Format(backups.TimeFormat+"Z07:00"), textfmt.Ago(time.Since(state.Time)), state.Revision)
			return
		}
		fmt.Fprintf(w, "the last write in %s is of %s (revision %d)\n", of,
			state.Time.Add(time.Millisecond-1).Local().Format(backups.TimeFormat+".000Z07:00"), state.Revision)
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
		Zoned(state.Time), end.UTC().Format(time.RFC3339Nano))
}

// RoundedUp shows the time of a write, so that the state at the time that is shown has the write.
func RoundedUp(t time.Time) string { return Zoned(t.Add(time.Second - 1)) }

// Zoned shows a time of the workstation with its time zone.
func Zoned(t time.Time) string { return t.Local().Format(backups.ZonedFormat) }
