package collector

import (
	"context"
	_ "embed"
	"errors"
	"path"
	"strings"

	"muster/kvserver/report"
	"muster/provision/remote"
)

//go:embed scripts/trystart.sh
var tryStartFunction string

const endOfTrial = "\nmuster has tried the start\n"

// trialScript lets the server of a host check its start with a command line. It runs no other program than
// muster's own. etcd and earlier releases refuse the flag before they do anything.
func trialScript(h *Host, command []string) string {
	end := scriptLine("printf", "%s", endOfTrial) + "\n"
	unit, program := h.unit().Name, path.Join(h.Want.Programs.Dir, h.Want.Programs.Server)
	unfinished := h.Facts.Restoring.Snapshot != "" || h.Facts.Adoption.Begun() || h.Facts.Adoption.Returning != ""
	switch {
	case len(command) == 0 || h.Facts.Record.ClusterID == "" || unfinished:
		return end
	case h.unit().IsPod(): // its files have the same paths on the host, where a new container would find them
		unit, program = "", "/proc/"+h.mainPID()+"/exe"
	case command[0] != program:
		return end
	}
	return scriptLine(append([]string{"try_start", unit, program, report.CheckStartFlag}, command[1:]...)...) + "\n" + end
}

// trialOf returns the reasons for which the member would not start. The reading is absent if its server cannot tell.
func trialOf(output string) Reading[[]string] {
	lines := strings.Split(strings.TrimSpace(output), "\n")
	status, checked := lines[len(lines)-1], lines[0] == report.CheckStartBanner
	var faults []string
	for _, line := range lines {
		if text, found := strings.CutPrefix(line, "error: "); found && !strings.Contains(text, report.NotChecked) {
			faults = append(faults, oneLine(text))
		}
	}
	switch {
	case output == "" || (!checked && strings.Contains(output, report.CheckStartFlag[1:])):
		return readingOf(faults, absent("the server has no check of its start"))
	case checked && (len(faults) > 0 || status == "exit status 0"):
		return readingOf(faults, nil)
	case !checked && status != "exit status 124":
		return readingOf([]string{"its binary does not run: " + oneLine(lines[0])}, nil)
	}
	return readingOf(faults, errors.New(oneLine(strings.Join(lines[:min(2, len(lines))], ": "))))
}

// retryStart is for a unit to which drop-ins give other arguments or variables. A variable can have a secret.
func retryStart(ctx context.Context, h *Host, command, variables []string) Reading[[]string] {
	out, err := h.run(ctx, remote.Command{
		Label: "try the start of the member", Functions: tryStartFunction, Stdin: strings.NewReader(strings.Join(append(variables, ""), "\n")),
		Script: trialScript(h, command),
	})
	if err != nil {
		return readingOf([]string(nil), err)
	}
	return trialOf(strings.TrimSuffix(out, endOfTrial))
}
