package collector

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/provision/internal/diagnosis"
)

// logLine is a line of the journal, or of the log of a container.
type logLine struct {
	time      time.Time
	text      string
	bySystemd bool
}

// run is the log of one process.
type run struct {
	lines []logLine
	// end is as in diagnosis.Run.
	end string
	// served reports that its start has succeeded, and stopped that it was asked to end.
	served, stopped bool
}

const (
	servingLines  = `Serving securely on|ready to serve client requests`
	stoppingLines = `Stopped listening on|Shutting down kubernetes service endpoint|received signal; shutting down|"stopping","error":null`
	// phaseLines is also a pattern for grep -E. It has the first lines of a crash, which a long stack trace follows.
	phaseLines  = servingLines + `|` + stoppingLines + `|systemd\[[0-9]+\]: | fatal error: | \[signal SIGBUS`
	outOfMemory = diagnosis.Killed + " for lack of memory"
)

var (
	serving, stopping = regexp.MustCompile(servingLines), regexp.MustCompile(stoppingLines)
	// linePrefix has the time, and then the stream of a container or the writer in the journal.
	linePrefix = regexp.MustCompile(`^(\d{4}-\S+) (?:std(?:out|err) [FP]|(?:\S+ )??([^ \[]+)(?:\[\d+\])?:) ?`)
	unitStart  = regexp.MustCompile(`^(Starting|Started|Mounting) `)
	unitEnd    = regexp.MustCompile(`process exited, \w+=([\w-]+), status=(\d*)/?(\w*)`)
	exitCode   = regexp.MustCompile(`(?i)"exitCode": ?(\d+)`)
)

func logLines(text string) (all []logLine) {
	var l logLine // a line without a prefix continues the one before
	for line := range strings.Lines(text) {
		if prefix := linePrefix.FindStringSubmatch(line); prefix != nil {
			l, line = logLine{bySystemd: prefix[2] == "systemd"}, line[len(prefix[0]):]
			for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05-0700"} { // the second before systemd 255
				if at, err := time.Parse(layout, prefix[1]); err == nil {
					l.time = at
				}
			}
		}
		l.text = strings.TrimSpace(line)
		all = append(all, l)
	}
	return all
}

func (r *run) add(l logLine) {
	r.lines, r.served = append(r.lines, l), r.served || serving.MatchString(l.text)
}

// runsOfUnit returns one run at least.
func runsOfUnit(journal string) []run {
	all := []run{{}}
	starting := false
	for _, l := range logLines(journal) {
		if l.bySystemd && unitStart.MatchString(l.text) {
			started := strings.HasPrefix(l.text, "Started ")
			if !started || !starting {
				all = append(all, run{})
			}
			starting = !started
		}
		r := &all[len(all)-1]
		r.add(l)
		switch ended := unitEnd.FindStringSubmatch(l.text); {
		case !l.bySystemd || r.end == outOfMemory:
		case strings.HasPrefix(l.text, "Stopping "), strings.HasPrefix(l.text, "Unmounting "):
			r.stopped = true
		case strings.Contains(l.text, "OOM killer"), strings.Contains(l.text, "oom-kill"):
			r.end = outOfMemory
		case ended != nil && strings.HasPrefix(ended[1], "exit"):
			r.end = "ended with exit code " + ended[2]
		case ended != nil:
			r.end = diagnosis.Killed + " by the signal " + cmp.Or(ended[3], ended[2])
		}
	}
	return all
}

func runOfContainer(log string) (r run) {
	for _, l := range logLines(log) {
		r.add(l)
		r.stopped = r.stopped || stopping.MatchString(l.text)
	}
	return r
}

// endOfContainer reads its status, from containerd or from crictl.
func endOfContainer(status string) string {
	const signals, lastSignal = 128, 64
	code := 0
	if match := exitCode.FindStringSubmatch(status); match != nil {
		if number, err := strconv.Atoi(match[1]); err == nil {
			code = number
		}
	}
	switch {
	case strings.Contains(status, "OOMKilled"):
		return outOfMemory
	case code > signals && code <= signals+lastSignal:
		return fmt.Sprintf("%s by the signal %d", diagnosis.Killed, code-signals)
	case code > 0:
		return fmt.Sprint("ended with exit code ", code)
	}
	return ""
}

func (r run) failed() bool { return r.end != "" && !r.stopped }

func (r run) lastTime() time.Time {
	if len(r.lines) == 0 {
		return time.Time{}
	}
	return r.lines[len(r.lines)-1].time
}

var (
	// fatalLine matches what has ended a program or a job of systemd, and complaint what a program survives.
	fatalLine = regexp.MustCompile(`^(Error|error|panic|fatal error|mount): |^F\d{4} |"command failed"|"level":"(fatal|panic)"| C \| |` +
		`"msg":"stopped"|^flag provided but|^invalid value|verify(ing)? flags|Failed at step|: Failed to (locate|load|parse)|` +
		`^Dependency failed|^Timed out waiting|^\[signal SIGBUS`)
	complaint = regexp.MustCompile(`^E\d{4} |^W\d{4} .*(Err: |failed to)|"level":"(warn|error)"| [WE] \| |\t(warn|error)\t`)
	// sideEffect matches what Kubernetes logs about every failure, whatever its cause.
	sideEffect = regexp.MustCompile(`CrashLoopBackOff|mirror pod|Unable to write event|get status for pod|operation was canceled|` +
		`context canceled|Handler timeout|health check failed`)
	// logHeader matches the parts of a line that say nothing about the error.
	logHeader = regexp.MustCompile(`^[IWEF]\d{4} [^\]]*\] |"(ts|caller)":"[^"]*",|,"stacktrace":.*`)
	digits    = regexp.MustCompile(`\d+`)
)

func (l logLine) message() string {
	const width = 500
	return fmt.Sprintf("%.*s", width, oneLine(logHeader.ReplaceAllString(l.text, "")))
}

func (l logLine) complains() bool {
	return complaint.MatchString(l.text) && !sideEffect.MatchString(l.text)
}

// quote returns the error with which the run has ended, or the one that it keeps logging. The log of a
// program that was stopped or killed does not say why.
func (r run) quote(now time.Time) logLine {
	if r.stopped || strings.HasPrefix(r.end, diagnosis.Killed) {
		return logLine{}
	}
	var fatal logLine
	for _, l := range r.lines {
		repeatsFatal := fatal.text != "" && strings.HasPrefix(l.text, "panic: ") // etcd logs the details first
		if serving.MatchString(l.text) {
			fatal = logLine{}
		} else if fatalLine.MatchString(l.text) && !repeatsFatal {
			fatal = l
		}
	}
	// etcd 3.7 cuts off a log that it cannot read, and then crashes at each start without a reason.
	cutOff := slices.IndexFunc(r.lines, func(l logLine) bool { return strings.Contains(l.text, ".wal.broken") })
	if cutOff >= 0 && !r.served && strings.HasPrefix(fatal.text, "panic: runtime error") {
		return r.lines[cutOff]
	}
	if fatal.text != "" || r.end != "" {
		return fatal
	}
	return r.repeated(now)
}

// repeated returns the latest complaint that has come before, and whose next repetition is not overdue.
func (r run) repeated(now time.Time) (latest logLine) {
	const margin, longest = 10 * time.Second, 2 * time.Minute
	seen := map[string]time.Time{}
	for _, l := range r.lines {
		if !l.complains() {
			continue
		}
		kind := digits.ReplaceAllString(l.message(), "")
		if before, again := seen[kind]; again && now.Sub(l.time) < min(2*l.time.Sub(before)+margin, longest) {
			latest = l
		}
		seen[kind] = l.time
	}
	return latest
}

func (r run) complaintAfter(since time.Time) logLine {
	for _, l := range slices.Backward(r.lines) {
		if l.time.After(since) && l.complains() {
			return l
		}
	}
	return logLine{}
}

// differentHash matches the line in which etcd's initial corruption check names a peer. The peer's ID there is always 0.
var differentHash = regexp.MustCompile(`found different hash values from remote peer.*"remote-peer-endpoints":\["([^"]+)"`)

// differentPeers returns the URLs of the peers because of which etcd has refused to start.
func (r run) differentPeers() (urls []string) {
	refused := false
	for _, l := range r.lines {
		if match := differentHash.FindStringSubmatch(l.text); match != nil {
			urls = append(urls, match[1])
		}
		refused = refused || strings.Contains(l.text, "found data inconsistency with peers")
	}
	if !refused {
		return nil
	}
	return urls
}
