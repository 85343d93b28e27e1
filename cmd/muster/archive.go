package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"muster/provision"
	"muster/provision/archive"
	"muster/provision/inventory"
	"muster/provision/restore"
)

// restoreSource says what is restored: a snapshot, or a state of a continuous backup.
type restoreSource struct {
	file     string // or the place of a continuous backup; empty for that of the inventory
	at       string
	history  string
	identity string
}

// inArchive reports whether the source is a continuous backup.
func (s restoreSource) inArchive() bool {
	if s.file == "" || s.at != "" || s.history != "" || strings.HasPrefix(s.file, "s3://") {
		return true
	}
	info, err := os.Stat(s.file)
	return err == nil && info.IsDir()
}

var errNoArchive = &usageError{errors.New("the inventory has no continuous backup"), "pass a snapshot, or the place of a continuous backup"}

func (s restoreSource) place(cluster *inventory.Cluster) (archive.Place, error) {
	place := provision.ArchivePlace(cluster)
	if s.file != "" {
		place.URL = s.file
	}
	if s.file != "" && !strings.Contains(s.file, "://") {
		var err error
		if place.URL, err = filepath.Abs(s.file); err != nil {
			return place, err
		}
	}
	if !strings.HasPrefix(place.URL, "s3://") {
		place.Endpoint, place.Credentials = "", ""
	}
	place.Identity = s.identity
	if place.URL == "" {
		return place, errNoArchive
	}
	return place, nil
}

// request returns what is wanted of the continuous backup.
func (s restoreSource) request(cluster *inventory.Cluster) (want provision.ArchiveRequest, err error) {
	if want.Place, err = s.place(cluster); err != nil {
		return want, err
	}
	want.History = s.history
	want.At, err = parseTime(s.at)
	return want, err
}

const historyUsage = "history in the continuous backup, as muster backup list shows it, if there are several"

// snapshotFrom returns the file of a backup. A state of a continuous backup is saved beside the
// other backups first.
func (a *app) snapshotFrom(ctx context.Context, cluster *inventory.Cluster, flags operationFlags, source restoreSource) (string, error) {
	if !source.inArchive() {
		return source.file, nil
	}
	want, err := source.request(cluster)
	if err != nil {
		return "", err
	}
	state, err := provision.SaveFromArchive(ctx, cluster, a.options(ctx, flags, nil), want)
	if err != nil {
		return "", err
	}
	a.tellLastWrite(state)
	return state.File, nil
}

func (a *app) tellLastWrite(state *provision.ArchivedState) {
	fmt.Fprintf(a.err, "the last write in the backup is of %s (revision %d)\n", state.Time.Local().Format(timeFormat), state.Revision)
}

// whatToRestore sets the file and the source of a restore. A restore that was interrupted goes on
// with its own state, unless another one is asked for.
func (a *app) whatToRestore(ctx context.Context, cluster *inventory.Cluster, flags operationFlags, source restoreSource, how *provision.RestoreOptions) error {
	if !source.inArchive() {
		how.File = source.file
		return nil
	}
	want, unusable := source.request(cluster)
	request := ""
	if source.file+source.at+source.history != "" {
		request = fmt.Sprintf("%s %s %s", want.Place.URL, want.History, want.At.UTC().Format(time.RFC3339Nano))
	}
	if unusable != nil && request != "" {
		return unusable
	}
	o := a.options(ctx, flags, nil)
	begun, err := provision.InterruptedRestore(ctx, cluster, o, request)
	var unreachable *provision.Failure
	switch {
	case unusable != nil && begun == nil && (err == nil || errors.As(err, &unreachable)):
		return unusable
	case err != nil:
		return err
	case begun != nil:
		how.File, how.Source.Request = begun.File, begun.Request
		how.BumpRevision, how.AboveKnown = begun.Bump, false
		return nil
	}
	want.Choose = func(states []provision.ArchivedState) (int, error) { return a.chooseHistory(ctx, states) }
	state, err := provision.SaveFromArchive(ctx, cluster, o, want)
	if err != nil {
		return err
	}
	a.tellLastWrite(state)
	how.File = state.File
	how.Source = restore.Source{Place: want.Place.URL, History: state.History, Index: state.Index, ClusterID: state.Cluster, Time: state.Time, Request: request}
	return nil
}

// chooseHistory shows the histories that could be meant, and asks for one.
func (a *app) chooseHistory(ctx context.Context, states []provision.ArchivedState) (int, error) {
	if a.wantsJSON() {
		if err := json.NewEncoder(a.out).Encode(map[string]any{"time": time.Now(), "kind": "histories", "histories": states}); err != nil {
			return 0, err
		}
	} else {
		fmt.Fprint(a.err, historiesText(states))
	}
	if a.wantsJSON() || !a.canPrompt() {
		var choices []string
		for _, s := range states {
			choices = append(choices, fmt.Sprintf("--history %s (%s)", s.History, keysOf(s)))
		}
		return 0, &usageError{fmt.Errorf("the backup has %d histories that could be meant", len(states)), "pass " + strings.Join(choices, " or ")}
	}
	fmt.Fprint(a.err, "Type the number of the history to restore: ")
	text, err := answer(ctx, func() (string, error) { return bufio.NewReader(a.in).ReadString('\n') })
	if err != nil {
		fmt.Fprintln(a.err)
		return 0, fmt.Errorf("read the answer: %w", err)
	}
	n, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil || n < 1 || n > len(states) {
		return 0, errors.New("no history was chosen; nothing was changed")
	}
	return n - 1, nil
}

func historiesText(states []provision.ArchivedState) string {
	var b strings.Builder
	b.WriteString("the backup has several histories, and none of them continues the others:\n")
	for i, s := range states {
		fmt.Fprintf(&b, "  %d  history %s: last write %s, revision %d, %s\n", i+1, s.History, s.Time.Local().Format(timeFormat), s.Revision, keysOf(s))
	}
	return b.String()
}

func keysOf(s provision.ArchivedState) string {
	if s.Problem != "" {
		return s.Problem
	}
	return count(s.Keys, "key")
}

// timeFormat is how times are shown and can be written.
const timeFormat = "2006-01-02 15:04:05"

// parseTime reads a time, in the time zone of the workstation unless the text has one. An empty
// text is the zero time.
func parseTime(text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return t, nil
	}
	for _, layout := range []string{timeFormat, "2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02 15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, text, time.Local); err == nil {
			return t, nil
		}
	}
	return time.Time{}, &usageError{fmt.Errorf("%q is not a time", text), "write it as 2026-12-18T14:05, or with a time zone: 2026-12-18T14:05:00Z"}
}
