package collector

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"muster/provision/internal/diagnosis"
)

var (
	update   = flag.Bool("update", false, "write the golden files again")
	logsFlag = flag.String("evidence.logs", "", "record the accidents again, from the directory of -drill.evidence")
)

const accidentsFile, adviceFile = "testdata/accidents.jsonl", "testdata/advice.golden"

// accident is the evidence that muster status has read in an episode of the drill.
type accident struct {
	Episode  string
	Evidence diagnosis.Evidence
}

func decode(t *testing.T, line string) (a accident) {
	t.Helper()
	if err := json.Unmarshal([]byte(line), &a); err != nil {
		t.Fatal(err)
	}
	return a
}

func linesOf(t *testing.T, file string) []string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return slices.Collect(strings.Lines(string(text)))
}

func writeFile(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

var emptyField = regexp.MustCompile(`"[A-Z]\w*":(""|0|false|null|"0001-01-01T00:00:00Z"),`)

// record keeps one accident for each combination of findings.
func record(t *testing.T) {
	logs, _ := filepath.Glob(filepath.Join(*logsFlag, "*.log"))
	temporary := regexp.MustCompile(regexp.QuoteMeta(os.TempDir()) + `/[\w.-]+`)
	var kept strings.Builder
	seen := map[string]bool{}
	for _, log := range logs {
		for _, line := range linesOf(t, log) {
			a := decode(t, temporary.ReplaceAllString(line, "/drill"))
			if len(a.Evidence.Hosts) == 0 {
				continue
			}
			kinds := map[string]bool{}
			for _, f := range resultOf(a.Evidence).Findings {
				kinds[fmt.Sprint(f.Code, f.Next.Verb, f.Needs)] = true
			}
			if key := fmt.Sprint(kinds); !seen[key] {
				seen[key], a.Episode = true, strings.TrimSuffix(filepath.Base(log), ".log")
				text, _ := json.Marshal(a)
				fmt.Fprintf(&kept, "%s\n", emptyField.ReplaceAll(text, nil))
			}
		}
	}
	writeFile(t, accidentsFile, kept.String())
}

func advice(found diagnosis.Findings) (lines []string) {
	for _, f := range found {
		if !f.Warning {
			lines = append(lines, fmt.Sprintf("%s %s: %s (%s)", f.Where, f.Code, f.Next, f.Needs))
		}
	}
	return lines
}

func TestAdviceForRecordedAccidents(t *testing.T) {
	if *logsFlag != "" {
		record(t)
	}
	var got strings.Builder
	for i, line := range linesOf(t, accidentsFile) {
		a := decode(t, line)
		r := resultOf(a.Evidence)
		title := fmt.Sprintf("%d, episode %s: %s", i+1, a.Episode, diagnosis.VerdictOf("drill", r.Evidence, r.Findings).Text)
		fmt.Fprintln(&got, strings.Join(append([]string{title}, advice(r.Findings)...), "\n  "))
	}
	if *update {
		writeFile(t, adviceFile, got.String())
	}
	if got.String() != strings.Join(linesOf(t, adviceFile), "") {
		t.Errorf("the advice differs from %s; run with -update and read the diff:\n%s", adviceFile, &got)
	}
}
