package collector

import (
	"context"
	_ "embed"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/supervisor"
	"muster/provision/remote"
)

//go:embed scripts/log.sh
var logScript string

// A crash is reported for crashShown, and a member that does not serve is only starting for startGrace.
const crashShown, startGrace = time.Hour, 30 * time.Second

// mainPID returns the latest process of the member, or 0.
func (h *Host) mainPID() string {
	if pids := h.Facts.Unit.MainPIDs; len(pids) > 0 {
		return strconv.Itoa(pids[len(pids)-1])
	}
	return "0"
}

func readLog(ctx context.Context, h *Host, to *diagnosis.Host) {
	facts, serves := to.Facts.OrZero(), to.Serves()
	start, dated := to.Metrics.OrZero().Values[report.ProcessStart]
	longAgo := dated && time.Since(time.Unix(int64(start), 0).Add(-facts.Clock.Offset)) > crashShown
	if !facts.Installed || facts.Unprivileged || serves && (facts.Restarts == 0 || longAgo) {
		return
	}
	program, count := path.Join(h.Want.Programs.Dir, h.Want.Programs.Server), "20"
	if serves {
		count = "1000"
	}
	sections, err := h.run(ctx, remote.Command{
		Label: "read the journal", Functions: supervisor.Functions(h.Want), Script: logScript, Args: []string{program, count, h.mainPID()},
	})
	age, unknown := time.ParseDuration(sections.Get("age").Text() + "s")
	log := diagnosis.Log{Lines: strings.Split(sections.Get("log").Text(), "\n")}
	log.Starting = unknown == nil && age < startGrace && crashIn(log.Lines) == ""
	if !facts.Running && strings.Contains(h.Facts.Files[h.unit().Path].Text, "ExecStart="+program+" ") {
		log.MissingProgram = sections.Get("missing-program").Subject
	}
	switch {
	case serves && unknown == nil && age > crashShown: // under the unit of 0.5.0 the metrics lack the start
		log = diagnosis.Log{}
	case serves:
		log = diagnosis.Log{Crash: crashIn(log.Lines)}
		if log.Crash == "" && !h.unit().IsPod() { // the kubelet also counts reboots, and restarts by muster
			log.Crash = "the end of the log has no reason"
		}
	}
	if err == nil && (!serves || facts.Restarts >= diagnosis.ManyCrashes) {
		log.Run, err = readRun(ctx, h.Remote, h.logSource(), serves)
	}
	if !serves && to.Metrics.Present() && log.Run.End != "" { // the present run has come further
		log.Run = diagnosis.Run{}
	}
	to.Log = readingOf(log, err)
}

var (
	crashCause = regexp.MustCompile(`^(error|panic|fatal error): |OOM killer|oom-kill|Watchdog timeout`)
	processEnd = regexp.MustCompile(`Main process exited.*`)
)

// crashIn returns the line that best explains the last end of a process.
func crashIn(lines []string) (end string) {
	for _, line := range slices.Backward(lines) {
		switch ended := processEnd.FindString(line); {
		case crashCause.MatchString(line):
			return line
		case end != "" && (ended != "" || strings.Contains(line, "Started ")):
			return end
		case ended != "":
			end = ended
		}
	}
	return end
}

// readUnits reads the settings of the member and the result of its scheduled snapshots.
func (c *reader) readUnits(ctx context.Context, h *Host, to *diagnosis.Host) {
	if facts := to.Facts.OrZero(); facts.Installed && !facts.Unprivileged {
		to.Settings = readingOf(readSettings(ctx, c.cluster, h, to))
		to.DependencyError = readHostWitness(ctx, h, facts)
	}
	if h.Remote == nil || h.Want.Backup == nil {
		return
	}
	if c.Setup.SnapshotOnly && !c.Setup.ReadOnlyLocation && to.Facts.OrZero().Installed && !to.Facts.OrZero().Unprivileged {
		to.UploadStatus = ReadSent(ctx, c.cluster, *h, c.o.Inspects)
	}
	unit := h.Want.Paths.BackupService
	sections, err := h.run(ctx, remote.Command{
		Label: "read the state of " + unit, Script: `section result; must systemctl show -p Result --value "$1"`, Args: []string{unit},
		AsLogin: true,
	})
	if result := sections.Get("result").Text(); err == nil && (result == "" || result == "success") {
		err = absent("no snapshot has failed")
	}
	to.SnapshotLog = readingOf("journalctl -u "+unit, err)
}
