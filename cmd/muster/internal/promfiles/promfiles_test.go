package promfiles

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/templates"
)

func cluster(name string, targets ...string) templates.MonitoredCluster {
	return templates.MonitoredCluster{
		Name: name, Targets: targets, CA: name + "/ca.crt", Cert: name + "/prometheus.crt", Key: name + "/prometheus.key",
	}
}

func write(t *testing.T, dir string, clusters ...templates.MonitoredCluster) (Result, string) {
	t.Helper()
	result, err := Write(dir, templates.Monitoring{Clusters: clusters}, "")
	if err != nil {
		t.Fatal(err)
	}
	config, err := os.ReadFile(filepath.Join(dir, Config))
	if err != nil {
		t.Fatal(err)
	}
	return result, string(config)
}

const earlierHead = `# Scrapes the members of the clusters. Copy this directory to the Prometheus server and
# start it with this file, or copy rule_files and scrape_configs into its configuration.
rule_files: [alerts.yml]

scrape_configs:
  - job_name: "muster-prod"
    scheme: https
    tls_config:
      ca_file: "prod/ca.crt"
      cert_file: "prod/prometheus.crt"
      key_file: "prod/prometheus.key"
    static_configs:
`

func TestOnlyAnUnchangedConfigIsReplaced(t *testing.T) {
	_, present := write(t, t.TempDir(), cluster("prod", "a:2379"))
	for release, config := range map[string]string{
		"this one": present,
		"0.9.0":    earlierHead + "      - targets: [\"a:2379\"]\n        labels: {cluster: \"prod\", host: \"a\"}\n",
		"0.8.0":    earlierHead + "      - labels: {cluster: \"prod\"}\n        targets:\n          - \"a:2379\"\n",
	} {
		for change, before := range map[string]string{
			"none":            config,
			"an Alertmanager": "alerting: {alertmanagers: [{static_configs: [{targets: [pager]}]}]}\n" + config,
			"another job":     config + "  - {job_name: node}\n",
			"other rules":     strings.Replace(config, "[alerts.yml]", "[alerts.yml, own.yml]", 1),
		} {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, Config), []byte(before), 0o600); err != nil {
				t.Fatal(err)
			}
			result, after := write(t, dir, cluster("prod", "a:2379", "b:2379"))
			changed := change != "none"
			if result.Kept != changed || (after == before) != changed || slices.Equal(result.Unscraped, []string{"b:2379"}) != changed {
				t.Errorf("release %s, change %s: %+v\n%s", release, change, result, after)
			}
		}
	}
}

func TestAClusterThatIsLeftOutIsNamed(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, cluster("prod", "a:2379"), cluster("staging", "b:2379", "c:2379"))
	for _, want := range [][]string{{"staging"}, nil} {
		if result, _ := write(t, dir, cluster("prod", "a:2379")); !slices.Equal(result.Dropped, want) {
			t.Errorf("got %q, want %q", result.Dropped, want)
		}
	}
}
