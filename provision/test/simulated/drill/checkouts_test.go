//go:build linux

package drill

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// aHostAnswers reports whether muster can log in to a host that has kept its records.
func (e *episode) aHostAnswers() bool {
	return slices.ContainsFunc(e.machines, func(m *machine) bool {
		isReachable := m.on() && m.listed == m.address && !m.faults.RefuseConnections
		return isReachable && !m.rolledBack && exists(m.path("etc/muster/cluster.json"))
	})
}

// compareCheckouts is check 12. The clone goes first, because status may tell the hosts what the workstation knows.
// The cluster can change between two commands, so only a difference that lasts counts.
func (e *episode) compareCheckouts() {
	if e.jobs == nil || !e.aHostAnswers() {
		return
	}
	var clone, own []string
	if !within(patience, func() bool {
		e.inClone("", false, func() { clone = e.view() })
		own = e.view()
		return slices.Equal(clone, own)
	}) {
		e.fail(checkoutsDiffer, "only a fresh clone has %q, and only the workstation %q", lacking(clone, own), lacking(own, clone))
	}
}

var (
	// plannedLine matches the changes of a plan, and its checksum.
	plannedLine = regexp.MustCompile(`(?m)^ +[-+~] .*|--plan \w+`)
	// ofBusyMachine are the findings that come and go with the other episodes.
	ofBusyMachine = []string{"slow-disk", "slow-processor"}
)

// view returns the findings and the plan, without the texts that contain times and sizes.
func (e *episode) view() []string {
	var s status
	s.result = e.muster("status", "-o", "json")
	json.Unmarshal(s.stdout, &s) // without JSON there are no findings
	plan := e.muster("plan")
	lines := []string{
		fmt.Sprint("status exits with ", s.code),
		fmt.Sprintf("plan exits with %d and suggests %q", plan.code, strings.Join(commandIn(hints(plan.text), nil), " ")),
	}
	for _, f := range s.Findings {
		if !slices.Contains(ofBusyMachine, f.Code) {
			lines = append(lines, describe(finding{Where: f.Where, Code: f.Code, Next: f.Next, Needs: f.Needs}))
		}
	}
	return append(lines, plannedLine.FindAllString(string(plan.stdout), -1)...)
}

func lacking(lines, in []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(in, line) })
}
