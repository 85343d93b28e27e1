// Package promfiles writes the files of muster monitoring, and leaves those of the user alone.
package promfiles

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"muster/templates"
)

// The files in the directory. Users have the first two names in their configuration.
const (
	Alerts    = "alerts.yml"
	Targets   = "muster-targets.json"
	Jobs      = "add-to-prometheus.yml"
	Dashboard = "dashboard.json"
	Config    = "prometheus.yml"
)

// Result says what the user may not expect.
type Result struct {
	// Kept reports a Config that somebody has changed. Unscraped are the targets that it lacks.
	Kept      bool
	Unscraped []string
	// Dropped are the clusters that the files had before, and have no longer.
	Dropped []string
}

// targetGroup is an entry of Prometheus' file-based service discovery.
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// Write replaces muster's files in a directory. The runbook is a URL, or empty.
func Write(dir string, watched templates.Monitoring, runbook string) (Result, error) {
	files, err := render(watched, runbook)
	if err != nil {
		return Result{}, err
	}
	result := Result{Dropped: dropped(dir, watched)}
	switch config, err := os.ReadFile(filepath.Join(dir, Config)); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return Result{}, fmt.Errorf("write the monitoring files: %w", err)
	case !isUnchanged(config):
		delete(files, Config)
		result.Kept, result.Unscraped = true, unscraped(config, watched)
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o644); err != nil {
			return Result{}, fmt.Errorf("write the monitoring files: %w", err)
		}
	}
	return result, nil
}

func render(watched templates.Monitoring, runbook string) (map[string][]byte, error) {
	var groups []targetGroup
	for _, c := range watched.Clusters {
		for _, target := range c.Targets {
			groups = append(groups, targetGroup{[]string{target}, map[string]string{"cluster": c.Name, "host": c.Hosts[target]}})
		}
	}
	targets, targetsErr := json.MarshalIndent(groups, "", "  ")
	config, configErr := watched.ScrapeConfig()
	jobs, jobsErr := watched.Jobs()
	dashboard, dashboardErr := watched.Dashboard()
	rules := watched.Alerts()
	if runbook != "" {
		rules = templates.LinkRunbook(rules, runbook)
	}
	files := map[string][]byte{Alerts: rules, Targets: append(targets, '\n'), Jobs: jobs, Dashboard: dashboard, Config: stamped(config)}
	return files, errors.Join(targetsErr, configErr, jobsErr, dashboardErr)
}

func dropped(dir string, watched templates.Monitoring) (names []string) {
	var before []targetGroup
	text, _ := os.ReadFile(filepath.Join(dir, Targets)) // the first run has none
	if json.Unmarshal(text, &before) != nil {
		return nil
	}
	for _, group := range before {
		name := group.Labels["cluster"]
		stays := slices.ContainsFunc(watched.Clusters, func(c templates.MonitoredCluster) bool { return c.Name == name })
		if !stays && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func unscraped(config []byte, watched templates.Monitoring) (targets []string) {
	if bytes.Contains(config, []byte(Targets)) {
		return nil
	}
	for _, c := range watched.Clusters {
		targets = append(targets, c.Targets...)
	}
	return slices.DeleteFunc(targets, func(target string) bool { return bytes.Contains(config, []byte(target)) })
}
