package collector

import (
	"fmt"
	"strings"
	"testing"

	"muster/provision/internal/diagnosis"
)

// The golden file has every word and the order of the findings, so that a change of a rule shows its effects.
func TestFindingsForRecordedAccidents(t *testing.T) {
	const file = "testdata/findings.golden"
	var got strings.Builder
	for i, line := range linesOf(t, accidentsFile) {
		r := resultOf(decode(t, line).Evidence)
		fmt.Fprintf(&got, "%d:", i+1)
		for _, m := range diagnosis.MemberStates(r.Evidence, r.Findings) {
			fmt.Fprintf(&got, " %s", m.Health)
		}
		for _, f := range r.Findings {
			fmt.Fprintf(&got, "\n  %s %s (warning %t, blocks %t, rebuilds %t, needs %q): %s\n    %s\n    %s", f.Where, f.Code, f.Warning, f.Blocks, f.Rebuilds, f.Needs, f.Next, f.What, f.Remedy)
		}
		got.WriteString("\n")
	}
	if *update {
		writeFile(t, file, got.String())
	}
	if got.String() != strings.Join(linesOf(t, file), "") {
		t.Errorf("the findings differ from %s; run with -update and read the diff", file)
	}
}
