package monitoring

import (
	"compress/gzip"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/provision/hint"
	"muster/templates"
)

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func dirWith(t *testing.T, name, content string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// The files of 0.10.0 are for a musterd and an etcd, with limits of their own and --runbook-url.
func TestOnlyUnchangedFilesAreReplaced(t *testing.T) {
	present := must(render(templates.Monitoring{Clusters: []templates.MonitoredCluster{cluster("a", "a:1")}}, "https://example.com/r"))(t)
	if !json.Valid(present[Dashboard]) {
		t.Error("the dashboard is no JSON")
	}
	for name, edit := range map[string][2]string{Alerts: {"critical", "page"}, Jobs: {"https", "http"}, Dashboard: {"30s", "5s"}} {
		packed := must(os.ReadFile("testdata/0.10.0/" + name + ".gz"))(t)
		earlier := must(io.ReadAll(must(gzip.NewReader(strings.NewReader(string(packed))))(t)))(t)
		for release, content := range map[string]string{"this one": string(present[name]), "0.10.0": string(earlier)} {
			for edited, before := range map[bool]string{false: content, true: strings.Replace(content, edit[0], edit[1], 1)} {
				dir := dirWith(t, name, before)
				result := write(t, dir, cluster("b", "b:1"))
				after := string(must(os.ReadFile(filepath.Join(dir, name)))(t))
				asExpected := edited && after == before || !edited && strings.Contains(after, stampText)
				if slices.Contains(result.Changed, name) != edited || !asExpected {
					t.Errorf("%s of %s, edited %t: %+v", name, release, edited, result)
				}
			}
		}
	}
}

func TestAFileOfTheUserStopsAllWrites(t *testing.T) {
	for name, content := range map[string]string{
		Alerts: "groups: [{name: own}]\n", Jobs: "scrape_configs: []\n", Dashboard: `{"uid": "own"}`, Targets: `[{"targets": ["a:9100"]}]`,
		Manifests: "kind: Prometheus\n",
	} {
		dir := dirWith(t, name, content)
		_, err := Write(dir, templates.Monitoring{Clusters: []templates.MonitoredCluster{cluster("a", "a:1")}}, "")
		if err == nil || !strings.Contains(err.Error(), name) || hint.Of(err) == "" || Check(dir) == nil {
			t.Errorf("%s: %v", name, err)
		}
		if len(must(os.ReadDir(dir))(t)) != 1 || string(must(os.ReadFile(filepath.Join(dir, name)))(t)) != content {
			t.Errorf("%s: the directory was changed", name)
		}
	}
}
