package templates

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"gopkg.in/yaml.v3"

	"muster/kvserver/test/support/tier"
)

// TestAlerts has promtool judge the alert rules.
func TestAlerts(t *testing.T) {
	tier.Slow(t)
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
	if err := yaml.Unmarshal(LinkRunbook(mixed.Alerts(), "https://example.com/runbook"), &file); err != nil || len(file.Groups) == 0 {
		t.Fatalf("%d groups of rules: %v", len(file.Groups), err)
	}
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			if rule.Alert == "" {
				continue
			}
			if got, want := rule.Annotations["runbook_url"], "https://example.com/runbook#"+strings.ToLower(rule.Alert); got != want {
				t.Errorf("%s links to %q, want %q", rule.Alert, got, want)
			}
			if !strings.Contains(string(runbook), "# "+rule.Alert+"\n") {
				t.Errorf("the runbook has no section %s", rule.Alert)
			}
		}
	}
}

var (
	etcdCluster = MonitoredCluster{Name: "etcd", Etcd: true, CertificatesEnd: time.Unix(6*3600, 0), CertificateLifetime: 6 * time.Hour}
	mixed       = Monitoring{Clusters: []MonitoredCluster{etcdCluster, {Name: "short", CertificateLifetime: 12 * time.Hour}, {Name: "year"}}}
)

func TestAlertsFollowTheLifetimeOfCertificates(t *testing.T) {
	tier.Need(t, "promtool")
	const test = `rule_files: [alerts.yml]
evaluation_interval: 30m
tests:
- interval: 30m
  input_series:
  - {series: 'muster_certificate_expiry_timestamp_seconds{job="muster-short", cluster="short"}', values: 21600x12}
  - {series: 'muster_certificate_expiry_timestamp_seconds{job="muster-year", cluster="year"}', values: 21600x12}
  promql_expr_test:
  - expr: count by (cluster) (ALERTS{alertname="MusterCertificateExpires"})
    eval_time: 3h
    exp_samples: [{labels: '{cluster="year"}', value: 1}]
  - expr: count by (cluster) (ALERTS{alertname="MusterCertificateExpires", cluster!="year"})
    eval_time: 4h30m
    exp_samples: [{labels: '{cluster="short"}', value: 1}]
  - expr: count(ALERTS{alertname="MusterCertificateExpires"})
    eval_time: 6h
    exp_samples: [{labels: '{}', value: 3}]
`
	dir := t.TempDir()
	err := errors.Join(os.WriteFile(dir+"/alerts.yml", mixed.Alerts(), 0o600), os.WriteFile(dir+"/test.yml", []byte(test), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	if output, err := exec.Command("promtool", "test", "rules", dir+"/test.yml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, output)
	}
}

func TestEtcdHasNoRuleOrPanelThatNeedsMusterd(t *testing.T) {
	watched := Monitoring{Clusters: []MonitoredCluster{etcdCluster}}
	var rules struct {
		Groups []struct{ Rules []struct{ Expr string } }
	}
	if err := yaml.Unmarshal(watched.Alerts(), &rules); err != nil || len(rules.Groups) != 2 {
		t.Fatalf("%d groups of rules: %v", len(rules.Groups), err)
	}
	queries := slices.Concat(rules.Groups[0].Rules, rules.Groups[1].Rules)
	for _, p := range dashboardOf(t, watched).Panels {
		queries = append(queries, struct{ Expr string }{p.Targets[0].Expr})
	}
	withEtcd := regexp.MustCompile(`\b(up\{|vector\(21600|etcd_|grpc_|process_|muster:(alarm|known_cert|last_snapshot|no_snapshot))`)
	for _, q := range queries {
		if !withEtcd.MatchString(q.Expr) {
			t.Errorf("etcd has no metric of %s", q.Expr)
		}
	}
}

// grafanaDashboard has the fields of Grafana's JSON model (kinds/dashboard/dashboard_kind.cue) that muster uses.
type grafanaDashboard struct {
	Title, UID, Refresh string
	Tags                []string
	SchemaVersion       int
	Editable            bool
	Time                struct{ From, To string }
	Templating          struct {
		List []struct {
			Name, Type, Query string
			Datasource        grafanaSource
			Refresh           int
		}
	}
	Panels []grafanaPanel
}

type grafanaSource struct{ Type, UID string }

type grafanaPanel struct {
	ID          int
	Type, Title string
	Datasource  grafanaSource
	GridPos     struct{ X, Y, W, H int }
	Options     struct {
		GraphMode     string
		ReduceOptions struct{ Calcs []string }
	}
	FieldConfig struct {
		Overrides []any
		Defaults  struct {
			Unit, NoValue string
			Min           float64
			Color         struct{ Mode string }
			Thresholds    struct {
				Mode  string
				Steps []struct {
					Color string
					Value *float64
				}
			}
			Mappings []struct {
				Type    string
				Options map[string]struct{ Text string }
			}
		}
	}
	Targets []struct {
		RefID, Expr, LegendFormat string
		Datasource                grafanaSource
		Instant, Range            bool
	}
}

func dashboardOf(t *testing.T, m Monitoring) (d grafanaDashboard) {
	t.Helper()
	text, err := m.Dashboard()
	if err != nil {
		t.Fatal(err)
	}
	decoder := json.NewDecoder(strings.NewReader(string(text)))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&d); err != nil {
		t.Fatal(err)
	}
	return d
}

func TestDashboardFitsTheModelOfGrafana(t *testing.T) {
	ids, cells := map[int]bool{}, map[[2]int]bool{}
	for i, p := range dashboardOf(t, mixed).Panels {
		at, steps := p.GridPos, p.FieldConfig.Defaults.Thresholds.Steps
		if first := i < 5; first != (at.Y == 0) || first != (p.Type == "stat") || first != p.Targets[0].Instant {
			t.Errorf("%s: the first row has the five present values, and nothing else: %+v", p.Title, p)
		}
		if p.Type == "stat" && (len(steps) == 0 || steps[0].Value != nil) {
			t.Errorf("%s: the first threshold must be null", p.Title)
		}
		for n := 2; n < len(steps); n++ {
			if *steps[n].Value <= *steps[n-1].Value {
				t.Errorf("%s: the thresholds must ascend", p.Title)
			}
		}
		if ids[p.ID] || at.X+at.W > 24 || !slices.Contains([]string{"none", "s", "bytes", "reqps", "percentunit"}, p.FieldConfig.Defaults.Unit) {
			t.Errorf("%s has a wrong ID, place or unit: %+v", p.Title, p)
		}
		ids[p.ID] = true
		for n := range at.W * at.H {
			cell := [2]int{at.X + n%at.W, at.Y + n/at.W}
			if cells[cell] {
				t.Fatalf("%s covers another panel", p.Title)
			}
			cells[cell] = true
		}
	}
}

func TestDashboardCountsOnlyMembers(t *testing.T) {
	tier.Need(t, "promtool")
	text := "rule_files: [alerts.yml]\ntests:\n- interval: 1m\n  input_series:\n"
	for _, host := range []string{"a", "b", "c"} {
		for _, series := range []string{`up{job="node"`, `up{job="muster-etcd"`, `etcd_server_has_leader{job="muster-etcd"`} {
			text += fmt.Sprintf("  - {series: '%s, cluster=\"etcd\", instance=%q}', values: 1x5}\n", series, host)
		}
	}
	text += "  promql_expr_test:\n"
	want := map[string]int{"Members that may fail": 1, "Next certificate expires in": 6*3600 - 60}
	for _, p := range answers() {
		if value, checked := want[p.Title]; checked {
			query := strings.ReplaceAll(p.forCluster().Query, "$cluster", "etcd")
			text += fmt.Sprintf("  - {expr: %q, eval_time: 1m, exp_samples: [{labels: '{}', value: %d}]}\n", query, value)
			delete(want, p.Title)
		}
	}
	dir := t.TempDir()
	err := errors.Join(os.WriteFile(dir+"/alerts.yml", mixed.Alerts(), 0o600), os.WriteFile(dir+"/test.yml", []byte(text), 0o600))
	if err != nil || len(want) > 0 {
		t.Fatal(err, want)
	}
	if output, err := exec.Command("promtool", "test", "rules", dir+"/test.yml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, output)
	}
}
