package templates

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"muster/kvserver/test/support/tier"
)

// TestAlerts has promtool judge the alert rules.
func TestAlerts(t *testing.T) {
	tier.Need(t, "promtool")
	for _, args := range [][]string{{"check", "rules", "alerts.yml"}, {"test", "rules", "testdata/alerts.test.yml", "testdata/alerts-days.test.yml"}} {
		if output, err := exec.Command("promtool", args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %v: %v\n%s", args, err, output)
		}
	}
}

func TestAlertsLinkToTheRunbook(t *testing.T) {
	runbook, err := os.ReadFile("../docs/runbook.md")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert       string
				Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal(AlertRules, &file); err != nil || len(file.Groups) == 0 {
		t.Fatalf("%d groups of rules: %v", len(file.Groups), err)
	}
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			if got, want := rule.Annotations["runbook_url"], "docs/runbook.md#"+strings.ToLower(rule.Alert); got != want {
				t.Errorf("%s links to %q, want %q", rule.Alert, got, want)
			}
			if !strings.Contains(string(runbook), "# "+rule.Alert+"\n") {
				t.Errorf("the runbook has no section %s", rule.Alert)
			}
		}
	}
}
