package collector

import (
	"context"
	_ "embed"
	"regexp"
	"strings"

	"muster/provision/remote"
)

// jobsScript prints the timers and the files of cron that match $1, by themselves or in a script that they name.
//
//go:embed scripts/jobs.sh
var jobsScript string

// ReadJobs returns the timers and the files of cron that use etcd's tools, its data directory or its unit.
func ReadJobs(ctx context.Context, h Host, dataDir, unit string) Reading[[]string] {
	pattern := "etcd[cu]tl|" + regexp.QuoteMeta(dataDir)
	if unit != "" {
		pattern += "|systemctl .*" + regexp.QuoteMeta(strings.TrimSuffix(unit, ".service"))
	}
	jobs, err := h.run(ctx, remote.Command{Label: "look for jobs that use etcd", Script: jobsScript, Args: []string{pattern}})
	return readingOf(jobs.Subjects(), err)
}
