package diagnosis

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"muster/kvserver/test/support/manual"
	"muster/provision/inventory"
)

var update = flag.Bool("update", false, "write the codes in the manual again")

const page = "../../../docs/findings.md"

func textOf(t *testing.T, pattern string) (text string) {
	t.Helper()
	files, _ := filepath.Glob(pattern)
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		text += string(content)
	}
	return text
}

func TestEveryCodeHasOneRow(t *testing.T) {
	var declared, rows []string
	for _, match := range regexp.MustCompile(`\bCode = "([a-z-]+)"`).FindAllStringSubmatch(textOf(t, "*.go"), -1) {
		declared = append(declared, match[1])
	}
	alerts := textOf(t, "../../../templates/alerts.yml*")
	for _, k := range Kinds() {
		if rows = append(rows, string(k.Code)); k.Cause == "" || k.Fix == "" {
			t.Errorf("%s lacks its texts for the manual", k.Code)
		}
		for _, alert := range k.Alerts {
			if !strings.Contains(alerts, "alert: "+alert+"\n") {
				t.Errorf("%s names the alert %s, which does not exist", k.Code, alert)
			}
		}
	}
	slices.Sort(declared)
	if slices.Sort(rows); !slices.Equal(declared, rows) {
		t.Errorf("the codes are\n%v\nand the rows\n%v", declared, rows)
	}
}

// Package inventory cannot import this one, so it has its own list.
func TestInventoryAcceptsTheIgnorableCodes(t *testing.T) {
	for _, k := range Kinds() {
		text := fmt.Sprintf("cluster: a\ncontrollers: [{address: 192.0.2.1}]\nignoreWarnings: [%s]\n", k.Code)
		_, _, err := inventory.Load(filepath.Join(t.TempDir(), "muster.yaml"), strings.NewReader(text), inventory.WithoutSSH())
		if (err == nil) != k.Code.Has(Ignorable) {
			t.Errorf("%s: error %v", k.Code, err)
		}
	}
}

func TestManualHasTheCodes(t *testing.T) {
	var b strings.Builder
	b.WriteString("| code | cause | only a warning | next command | alerts |\n|---|---|---|---|---|\n")
	for _, k := range Kinds() {
		code, alerts := "`"+string(k.Code)+"`", []string{}
		if k.Only != "" {
			code += " (`" + string(k.Only) + "`)"
		}
		for _, alert := range k.Alerts {
			alerts = append(alerts, fmt.Sprintf("[%s](runbook.md#%s)", strings.TrimPrefix(alert, "Muster"), strings.ToLower(alert)))
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %s |\n", code, k.Cause, k.Warning, k.Fix, strings.Join(alerts, ", "))
	}
	manual.CheckGenerated(t, page, b.String(), *update)
}

func TestManualHasTheRefusals(t *testing.T) {
	reasons := regexp.MustCompile(`\bReason = "([a-z-]+)"`).FindAllStringSubmatch(textOf(t, "refusal.go"), -1)
	if len(reasons) == 0 {
		t.Fatal("no reason was found")
	}
	for _, match := range reasons {
		if !strings.Contains(textOf(t, page), "\n| `"+match[1]+"` |") {
			t.Errorf("the manual lacks the refusal %s", match[1])
		}
	}
}

func TestManualSaysWhatIsAWarning(t *testing.T) {
	manual := map[Code]string{}
	for _, k := range Kinds() {
		manual[k.Code] = k.Warning
	}
	for _, e := range incidents() {
		for _, f := range Of(e) {
			if says := manual[f.Code]; says == "" && f.Warning || says == alwaysWarning && !f.Warning {
				t.Fatalf("the manual has %q for %s, and its warning is %t: %s", says, f.Code, f.Warning, f.What)
			}
		}
	}
}
