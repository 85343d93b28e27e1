package collector

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strings"

	"muster/kvserver/report"
	"muster/provision/base/section"
	"muster/provision/remote"
	"muster/templates/shellword"
)

//go:embed scripts/trystart.sh
var tryStartFunction string

// exitTimedOut is the exit status of timeout after its limit.
const exitTimedOut = 124

// trialScript lets the server of a host check its start with a command line. It runs no other program than
// muster's own. etcd refuses the flag before it does anything.
func trialScript(h *Host, command []string) string {
	unit, program := h.unit().Name, path.Join(h.Want.Programs.Dir, h.Want.Programs.Server)
	unfinished := h.Facts.Restoring.Snapshot != "" || h.Facts.Adoption.Begun() || h.Facts.Adoption.Returning != ""
	switch {
	case len(command) == 0 || h.Facts.Record.ClusterID == "" || unfinished:
		return ""
	case h.unit().IsPod(): // its files have the same paths on the host, where a new container would find them
		unit, program = "", "/proc/"+h.mainPID()+"/exe"
	case command[0] != program:
		return ""
	}
	return shellword.Script(append([]string{"try_start", unit, program, report.CheckStartFlag}, command[1:]...)...) + "\n"
}

// trialOf returns the reasons for which the member would not start. The reading is absent if its server cannot tell.
func trialOf(sections section.List) Reading[[]string] {
	if err := sections.Get("start-account").Err; err != nil {
		return readingOf([]string(nil), err)
	}
	check := sections.Get("start-check")
	lines := strings.Split(check.Text(), "\n")
	checked := lines[0] == report.CheckStartBanner
	// With these statuses, env, timeout or setpriv may have failed before they came to the server.
	isOfWrapper := slices.Contains([]int{1, exitTimedOut, exitTimedOut + 1}, check.Status())
	var faults []string
	for _, line := range lines {
		if text, found := strings.CutPrefix(line, "error: "); found && !strings.Contains(text, report.NotChecked) {
			faults = append(faults, oneLine(text))
		}
	}
	switch {
	case !sections.Has("start-check") || (!checked && strings.Contains(check.Output, report.CheckStartFlag[1:])):
		return readingOf(faults, absent("the server has no check of its start"))
	case checked && (len(faults) > 0 || check.Err == nil):
		return readingOf(faults, nil)
	case !checked && !isOfWrapper:
		return readingOf([]string{"its binary does not run: " + oneLine(cmp.Or(lines[0], fmt.Sprint("exit status ", check.Status())))}, nil)
	}
	said := oneLine(strings.Join(lines[:min(2, len(lines))], ": "))
	return readingOf(faults, &section.Failure{Command: "the check", Status: check.Status(), Text: said})
}

// retryStart is for a unit to which drop-ins give other arguments or variables. A variable can have a secret.
func retryStart(ctx context.Context, h *Host, command, variables []string) Reading[[]string] {
	sections, err := h.runParts(ctx, remote.Command{
		Label: "try the start of the member", Functions: tryStartFunction, Stdin: strings.NewReader(strings.Join(append(variables, ""), "\n")),
		Script: trialScript(h, command),
	})
	if err != nil {
		return readingOf([]string(nil), err)
	}
	return trialOf(sections)
}
