package templates

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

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

func TestAlertsFollowTheTimesOfBackups(t *testing.T) {
	tier.Need(t, "promtool")
	dir := t.TempDir()
	watched := Monitoring{Clusters: []MonitoredCluster{
		{Name: "default", SnapshotEvery: day, BackupEvery: 10 * time.Second},
		{Name: "rare", SnapshotEvery: 7 * day, BackupEvery: 2 * time.Hour},
		{Name: "hourly", SnapshotEvery: time.Hour},
		{Name: "yearly", SnapshotEvery: -1},
	}}
	text := "rule_files: [alerts.yml]\nevaluation_interval: 1h\ntests:\n- interval: 1h\n  input_series:\n"
	for _, c := range watched.Clusters {
		for _, metric := range []string{"muster_last_snapshot_timestamp_seconds", "muster_backup_complete_timestamp_seconds"} {
			text += fmt.Sprintf("  - {series: '%s{job=\"muster-%s\", cluster=%[2]q}', values: 0x220}\n", metric, c.Name)
		}
	}
	text += "  promql_expr_test:\n"
	for _, c := range []struct{ alert, at, clusters string }{
		{"MusterContinuousBackupBehind", "3h", "default hourly yearly"},
		{"MusterContinuousBackupBehind", "6h", "default hourly yearly rare"},
		{"MusterBackupOld", "4h", "hourly"},
		{"MusterBackupOld", "180h", "hourly default"},
		{"MusterBackupOld", "9d", "hourly default rare"},
	} {
		text += fmt.Sprintf("  - expr: sum by (cluster) (ALERTS{alertname=%q, alertstate=\"firing\"})\n    eval_time: %s\n    exp_samples:\n", c.alert, c.at)
		for name := range strings.FieldsSeq(c.clusters) {
			text += fmt.Sprintf("    - {labels: '{cluster=%q}', value: 1}\n", name)
		}
	}
	if err := errors.Join(os.WriteFile(dir+"/alerts.yml", watched.Alerts(), 0o600), os.WriteFile(dir+"/test.yml", []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	if output, err := exec.Command("promtool", "test", "rules", dir+"/test.yml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, output)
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
