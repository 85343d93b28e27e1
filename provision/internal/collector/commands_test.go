package collector

import (
	"fmt"
	"strings"
	"testing"

	"muster/provision/internal/diagnosis"
)

// The golden file has what status, doctor and plan conclude beside the findings, which findings.golden has.
func TestCommandsForRecordedAccidents(t *testing.T) {
	const file = "testdata/commands.golden"
	var got strings.Builder
	for i, line := range linesOf(t, accidentsFile) {
		r := resultOf(decode(t, line).Evidence)
		fmt.Fprintf(&got, "%d:\n%s%s%s", i+1, statusOf(r), doctorOf(r), planOf(r))
	}
	if *update {
		writeFile(t, file, got.String())
	}
	if got.String() != strings.Join(linesOf(t, file), "") {
		t.Errorf("the conclusions differ from %s; run with -update and read the diff", file)
	}
}

func statusOf(r *Result) string {
	text := fmt.Sprintf("  status: %+v\n", diagnosis.VerdictOf("drill", r.Evidence, r.Findings))
	for i, m := range diagnosis.MemberStates(r.Evidence, r.Findings) {
		if m.Trouble != "" {
			text += fmt.Sprintf("  status: %s: %s\n", r.Hosts[i].Name, m.Trouble)
		}
	}
	return text
}

func doctorOf(r *Result) string {
	codes := func(found diagnosis.Findings) (all []diagnosis.Code) {
		for _, f := range found {
			all = append(all, f.Code)
		}
		return all
	}
	failing, passing := diagnosis.ForDoctor(r.Evidence)
	return fmt.Sprintf("  doctor: problems %v, warnings %v\n", codes(failing), codes(passing))
}

func planOf(r *Result) (text string) {
	if f, blocks := r.Findings.Blocking(); blocks {
		text += fmt.Sprintf("  plan: refused for %s\n", f.Code)
	}
	if f, found := r.Findings.Before(diagnosis.Plan, false); found {
		text += fmt.Sprintf("  plan: a refusal has the fix of %s %s\n", f.Where, f.Code)
	}
	for _, h := range r.Hosts {
		if f, lost := r.Findings.Having(diagnosis.LeavesOut).About(h.Name); lost {
			text += fmt.Sprintf("  plan: leaves out %s for %s\n", h.Name, f.Code)
		}
		restart := diagnosis.Operation{Action: diagnosis.Restart, Names: []string{h.Name}}
		if err := diagnosis.Allow(restart, r.Evidence); err != nil {
			text += fmt.Sprintf("  plan: %v\n", err)
		}
	}
	return text
}
