package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/journal"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

// Texts in the log of a member. musterd and etcd share logReady.
const (
	logReady        = "ready to serve client requests"
	logLeader       = "this member is now the leader"
	logEtcdLeader   = "became leader at term"
	logStopping     = "stopping"
	logEtcdStopping = "received signal; shutting down"
	// logFailures begin the last words of the process, and logExits are systemd's.
	logFailures = "error: |panic: |fatal error: "
	logExits    = "Main process exited|killed by the OOM killer"
)

// logFilter selects lines on the host, because the log of a day can be too large for the link.
const logFilter = report.SlowPeriodBegan + "|" + report.SlowPeriodEnded + "|" + logReady + "|" + logLeader + "|" + logEtcdLeader +
	"|msg[^a-z]+" + logStopping + "|" + logEtcdStopping + `|("MESSAGE" ?: ?"|stderr F )(` + logFailures + ")|" + logExits

// maxLogLines is the number of selected lines that are read of each host.
const maxLogLines = 1000

// The arguments of both scripts are the filter, the number of lines, the unit and the first second.
const (
	journalScript = `section log
must journalctl -u "$3" --since "@$4" -o json --output-fields MESSAGE --no-pager -q | search -E "$1" | must tail -n "$2"`
	podLogScript = `section log
for file in $(if_exists ls -1tr ` + desired.PodLogs + `/*.log*); do
	case $file in *.gz) if_exists cat "$file" | must gzip -dc ;; *) if_exists cat "$file" ;; esac
done | search -E "$1" | must tail -n "$2" | while read -r line; do printf 'log 0 %s\n' "$line"; done`
)

// readLog returns the entries from which events are made, oldest first.
func readLog(ctx context.Context, h *engine.Host, since time.Time) (entries []journal.Entry, _ error) {
	script, newReader := journalScript, journal.NewReader
	if h.Unit().IsPod() {
		script, newReader = podLogScript, journal.NewContainerReader
	}
	sections, err := query.All(ctx, h.Remote, remote.Command{
		Label: "read the log of the member", Script: script,
		Args: []string{logFilter, strconv.Itoa(maxLogLines), h.Unit().Name, strconv.FormatInt(since.Unix(), 10)},
	})
	if err != nil {
		return nil, err
	}
	err = newReader(h.Name, strings.NewReader(sections.Get("log").Output)).Read(func(e journal.Entry) error {
		if !e.Time.Before(since) {
			entries = append(entries, e)
		}
		return nil
	})
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return entries, err
}

var consoleAttribute = regexp.MustCompile(`([\w-]+)=("(?:\\.|[^"\\])*"|\S*)`)

// attributes parses a line of either --log-format.
func attributes(line string) map[string]string {
	found := map[string]string{}
	var raw map[string]json.RawMessage
	if json.Unmarshal([]byte(line), &raw) != nil {
		for _, match := range consoleAttribute.FindAllStringSubmatch(line, -1) {
			found[match[1]] = match[2]
		}
	}
	for key, value := range raw {
		found[key] = string(value)
	}
	for key, value := range found {
		if text, err := strconv.Unquote(value); err == nil {
			found[key] = text
		}
	}
	return found
}
