package report

import (
	"bytes"
	"debug/buildinfo"
	"regexp"
	"strings"
)

// stamp is the one place that has the version. muster finds it in the file of a musterd that it
// cannot run, and the Makefile reads it from this line.
const stamp = "muster release <0.12.0>"

// BuildInfo is the metric whose label "version" is the release of a member.
const BuildInfo = "muster_build_info"

var (
	stampPattern   = regexp.MustCompile(`muster release <(\d[\w.+-]*)>`)
	versionPattern = regexp.MustCompile(`^[\w.+-]+$`)
)

// Release returns the version of muster, musterd and musterctl.
func Release() string {
	_, version, _ := strings.Cut(stamp, "<")
	return strings.TrimSuffix(version, ">")
}

// ReleaseOfProgram returns the release of the file of a musterd; empty for another program.
func ReleaseOfProgram(program []byte) string {
	if m := stampPattern.FindSubmatch(program); m != nil {
		return string(m[1])
	}
	if info, err := buildinfo.Read(bytes.NewReader(program)); err != nil || info.Path != "muster/cmd/musterd" {
		return ""
	}
	return unstampedRelease(program)
}

// ReleaseOfMetrics returns the release of the musterd that has served the metrics; empty for etcd.
func ReleaseOfMetrics(metrics []byte) string {
	for _, s := range Series(metrics, BuildInfo) {
		if version := string(s.Metric["version"]); versionPattern.MatchString(version) {
			return version
		}
	}
	return unstampedRelease(metrics)
}

// unstampedRelease recognizes the releases that do not know their version, each by the name of a
// metric that it has added and always serves.
func unstampedRelease(text []byte) string {
	for _, added := range []struct{ release, metric string }{
		{"0.3.0", "muster_history_conflicts"},
		{"0.2.0", "muster_write_duration_seconds"},
		{"0.1.0", "muster_raft_log_entries"},
	} {
		if bytes.Contains(text, []byte(added.metric)) {
			return added.release
		}
	}
	return ""
}
