package monitoring

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"gopkg.in/yaml.v3"

	"muster/templates"
)

func TestManifestsContainTheRulesAndTheDashboard(t *testing.T) {
	musterd := cluster("prod", "a:2379")
	musterd.SnapshotEvery = time.Hour
	etcd := templates.MonitoredCluster{Name: "old", Targets: []string{"b:2381"}, Etcd: true, CertificatesEnd: time.Unix(2e9, 0)}
	for _, clusters := range [][]templates.MonitoredCluster{{musterd}, {etcd}, {musterd, etcd}} {
		files := must(render(templates.Monitoring{Clusters: clusters}, "https://example.com/runbook"))(t)
		documents := strings.Split(string(files[Manifests]), "\n---\n")
		var (
			rule      struct{ Spec any }
			configMap struct{ Data map[string]string }
			alerts    any
		)
		for text, into := range map[string]any{
			documents[len(documents)-2]: &rule, documents[len(documents)-1]: &configMap, string(files[Alerts]): &alerts,
		} {
			if err := yaml.Unmarshal([]byte(text), into); err != nil {
				t.Fatal(err)
			}
		}
		if !reflect.DeepEqual(rule.Spec, alerts) {
			t.Errorf("the PrometheusRule contains\n%v\nwant\n%v", rule.Spec, alerts)
		}
		got, want := configMap.Data["muster.json"], string(stampLine.ReplaceAll(files[Dashboard], nil))
		if strings.TrimSpace(got) != strings.TrimSpace(want) {
			t.Errorf("the ConfigMap contains\n%s\nwant\n%s", got, want)
		}
	}
}

func TestManifestsAreReplacedUntilTheyAreChanged(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, cluster("a", "a:1"))
	write(t, dir, cluster("b", "b:1"))
	read := func(dir string) string { return string(must(os.ReadFile(filepath.Join(dir, Manifests)))(t)) }
	if text := read(dir); !strings.Contains(text, `"b:1"`) || strings.Contains(text, `"a:1"`) {
		t.Errorf("the manifests do not follow the inventory:\n%s", text)
	}
	edited := strings.Replace(read(dir), "metadata:\n", "metadata:\n  namespace: own\n", 1)
	dir = dirWith(t, Manifests, edited)
	if result := write(t, dir, cluster("c", "c:1")); !slices.Equal(result.Changed, []string{Manifests}) || read(dir) != edited {
		t.Errorf("changed manifests are not kept: %+v", result)
	}
}
