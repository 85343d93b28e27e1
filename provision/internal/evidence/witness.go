package evidence

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"muster/provision/internal/diagnosis"
	"muster/provision/remote"
)

//go:embed scripts/witness.sh
var witnessScript string

// readLogs returns a part for each log. The sources are as in witness.sh.
func readLogs(ctx context.Context, host *remote.Host, sources ...string) ([]part, error) {
	ctx, cancel := within(ctx, host.Limit(scriptTimeout))
	defer cancel()
	return readParts(ctx, host, remote.Command{Label: "read the last errors", Script: witnessScript, Args: sources})
}

// readHostWitness is not asked while the member runs and has what it needs.
func readHostWitness(ctx context.Context, h *Host, facts diagnosis.Host) Reading[string] {
	source, about := "needs:"+h.unit().Name, ""
	switch {
	case facts.MissingMount != "":
		source = "mount:" + facts.MissingMount
	case facts.Installation.KubeletStopped:
		source = "unit:kubelet"
	case facts.Running:
		return Reading[string]{}
	case h.unit().IsPod():
		source, about = "unit:kubelet", `etcd\.yaml|kube-system/etcd-`
	}
	logs, err := readLogs(ctx, h.Remote, source)
	for _, log := range logs {
		if line := lastError(log.text, about); line != "" {
			return readingOf(log.name+" says: "+line, nil)
		}
	}
	return readingOf("", cmp.Or(err, absent("no log has an error")))
}

var (
	// errorLines are in the order of their weight: what has ended a program, and what it complains of.
	errorLines = []*regexp.Regexp{
		regexp.MustCompile(`^(Error|error|panic|fatal error|mount(\[\d+\])?): |^F\d{4} |"command failed"|Failed at step|Failed to (locate|load|parse)|OOM killer|oom-kill|(Could not|Unable to) process`),
		regexp.MustCompile(`^E\d{4} |Dependency failed|Timed out waiting`),
		regexp.MustCompile(`^W\d{4} .*(Err: |failed to)`),
	}
	// sideEffect matches what Kubernetes logs about every failure, whatever its cause.
	sideEffect = regexp.MustCompile(`CrashLoopBackOff|mirror pod|Unable to write event|get status for pod|operation was canceled|context canceled|Handler timeout`)
	// goodStart ends the search: earlier errors have been overcome.
	goodStart = regexp.MustCompile(`Serving securely on|Started kubelet"|^Mounted `)
	logHeader = regexp.MustCompile(`^[IWEF]\d{4} [^\]]*\] `)
)

// lastError returns the line of a log that best explains a failure, among those that match a pattern.
func lastError(log, about string) string {
	const width = 400
	lines, concerns := strings.Split(log, "\n"), regexp.MustCompile(about)
	for _, pattern := range errorLines {
		for _, line := range slices.Backward(lines) {
			if about == "" && (goodStart.MatchString(line) || strings.HasPrefix(line, "Stopping ")) {
				break
			}
			if pattern.MatchString(line) && concerns.MatchString(line) && !sideEffect.MatchString(line) {
				return fmt.Sprintf("%.*s", width, oneLine(logHeader.ReplaceAllString(line, "")))
			}
		}
	}
	return ""
}
