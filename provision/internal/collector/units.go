package collector

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"net"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/provision/base/clock"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/query"
	"muster/provision/internal/host/supervisor"
	"muster/provision/remote"
	"muster/templates/shellword"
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
	case serves && unknown == nil && age > crashShown: // the metrics, which also have the start, may not have answered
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

// readUnits reads the settings of the member, the result of its scheduled snapshots, and the state of its connections.
func (c *reader) readUnits(ctx context.Context, h *Host, to *diagnosis.Host) {
	if facts := to.Facts.OrZero(); facts.Installed && !facts.Unprivileged {
		to.Settings = readingOf(readSettings(ctx, c.cluster, h, to))
		to.DependencyError = readHostWitness(ctx, h, facts)
	}
	if h.Remote == nil {
		return
	}
	facts := to.Facts.OrZero()
	if h.Want.Backup != nil && c.Setup.SnapshotOnly && !c.Setup.ReadOnlyLocation && facts.Installed && !facts.Unprivileged {
		to.UploadStatus = ReadSent(ctx, c.cluster, *h, c.o.Inspects)
	}
	c.readAsLogin(ctx, h, to)
}

// readAsLogin has the readings that need no root. They share one session.
func (c *reader) readAsLogin(ctx context.Context, h *Host, to *diagnosis.Host) {
	var snapshot, peers string
	unit := h.Want.Paths.BackupService
	if h.Want.Backup != nil {
		snapshot = `section result; must systemctl show -p Result --value "$1"` + "\n"
	}
	if c.o.Inspects && to.Facts.OrZero().Running && len(c.hosts) > 1 {
		peers = c.peersScript()
	}
	if snapshot+peers == "" {
		return
	}
	sections, err := h.runParts(ctx, remote.Command{
		Label: "read the state of the snapshots and the connections", Script: snapshot + peers, Args: []string{unit}, AsLogin: true,
	})
	errorOf := func(name string) error { return cmp.Or(err, query.WithHint(h.Name, sections.Get(name).Err)) }
	if snapshot != "" {
		to.SnapshotLog = readingOf("journalctl -u "+unit, errorOf("result"))
		if result := sections.Get("result").Text(); to.SnapshotLog.Present() && (result == "" || result == "success") {
			to.SnapshotLog = readingOf("", absent("no snapshot has failed"))
		}
	}
	if peers != "" {
		to.Links = readingOf([]diagnosis.Link(nil), cmp.Or(errorOf("peers"), absent("no connection hints at packet loss")))
		if first := diagnosis.ParsePeerSockets(sections.Get("peers").Output); to.Links.Absent() && first.HintAtLoss() {
			to.Links = readingOf(c.measureLinks(ctx, h, first))
		}
	}
}

// peersScript prints the counters of the connections between members. A host need not have ss.
func (c *reader) peersScript() string {
	var filter []string
	for _, h := range c.cluster.Hosts {
		if port := fmt.Sprintf("sport = :%d or dport = :%[1]d", h.Server.PeerPort); !slices.Contains(filter, port) {
			filter = append(filter, port)
		}
	}
	list := shellword.Script("must", "ss", "-Htin", "state", "established", "( "+strings.Join(filter, " or ")+" )")
	return "if command -v ss >/dev/null; then section peers; " + list + "\nfi"
}

// measureLinks takes a second sample, because the counters of the first one also contain the losses of the past.
func (c *reader) measureLinks(ctx context.Context, h *Host, first diagnosis.PeerSockets) ([]diagnosis.Link, error) {
	if err := clock.Pause(ctx, diagnosis.LossWindow); err != nil {
		return nil, err
	}
	sections, err := h.run(ctx, remote.Command{Label: "measure the packet loss", Script: c.peersScript(), AsLogin: true})
	return diagnosis.ParsePeerSockets(sections.Get("peers").Output).LinksSince(first, func(address netip.Addr) string {
		for _, other := range c.hosts {
			isAdvertised := strings.Contains(other.Want.Member.PeerURL, "//"+net.JoinHostPort(address.String(), ""))
			isOnInterface := slices.ContainsFunc(other.Facts.Network.Subnets, func(p netip.Prefix) bool { return p.Addr() == address })
			if other != h && (isAdvertised || isOnInterface) {
				return other.Name
			}
		}
		return ""
	}), err
}
