// Package monitoring writes the files of muster monitoring, and leaves those of the user alone.
package monitoring

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"muster/provision/hint"
	"muster/templates"
)

// The files in the directory. Users have the first two names in their configuration.
const (
	Alerts    = "alerts.yml"
	Targets   = "muster-targets.json"
	Jobs      = "add-to-prometheus.yml"
	Dashboard = "dashboard.json"
	Manifests = "prometheus-operator.yml"
)

// Result says what the user may not expect.
type Result struct {
	// Changed are the files of muster that somebody has changed. They are kept.
	Changed []string
	// Dropped are the clusters that the files had before, and have no longer.
	Dropped []string
}

// targetGroup is an entry of Prometheus' file-based service discovery.
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// Check refuses a directory in which another file has a name that Prometheus or Grafana needs for one of muster.
func Check(dir string) error {
	_, err := inspect(dir)
	return err
}

// inspect returns the files that must be kept.
func inspect(dir string) (map[string]bool, error) {
	kept := map[string]bool{}
	for _, name := range []string{Alerts, Targets, Jobs, Dashboard, Manifests} {
		path := filepath.Join(dir, name)
		content, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, hint.Add(fmt.Errorf("no file was written: %w", err), "pass a directory that you can read and write")
		}
		switch from := originOf(name, content); {
		case from == foreign:
			return nil, Taken(path)
		case from != ours:
			kept[name] = true
		}
	}
	return kept, nil
}

// Taken is the error for a file of the user where one of muster belongs.
func Taken(path string) error {
	return hint.Add(fmt.Errorf("no file was written, because %s is not as muster writes it, and would be replaced", path),
		"pass a directory that only muster uses, or rename that file")
}

// Write replaces muster's files in a directory. The runbook is a URL, or empty.
func Write(dir string, watched templates.Monitoring, runbook string) (Result, error) {
	files, err := render(watched, runbook)
	if err != nil {
		return Result{}, err
	}
	kept, err := inspect(dir)
	if err != nil {
		return Result{}, err
	}
	result := Result{Dropped: dropped(dir, watched)}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if kept[name] {
			result.Changed = append(result.Changed, name)
		} else if err := os.WriteFile(filepath.Join(dir, name), files[name], 0o644); err != nil {
			return Result{}, fmt.Errorf("write the monitoring files: %w", err)
		}
	}
	return result, nil
}

func renderTargets(groups []targetGroup) ([]byte, error) {
	text, err := json.MarshalIndent(groups, "", "  ")
	return append(text, '\n'), err
}

func render(watched templates.Monitoring, runbook string) (map[string][]byte, error) {
	var groups []targetGroup
	for _, c := range watched.Clusters {
		for _, target := range c.Targets {
			groups = append(groups, targetGroup{[]string{target}, map[string]string{"cluster": c.Name, "host": c.Hosts[target]}})
		}
	}
	targets, targetsErr := renderTargets(groups)
	jobs, jobsErr := watched.Jobs()
	dashboard, dashboardErr := watched.Dashboard()
	rules := watched.Alerts()
	if runbook != "" {
		rules = templates.LinkRunbook(rules, runbook)
	}
	manifests, manifestsErr := watched.Manifests(rules, dashboard)
	files := map[string][]byte{
		Alerts: stamped(rules), Targets: targets, Jobs: stamped(jobs), Dashboard: stamped(dashboard), Manifests: stamped(manifests),
	}
	return files, errors.Join(targetsErr, jobsErr, dashboardErr, manifestsErr)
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
