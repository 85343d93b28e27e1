package monitoring

import (
	"slices"
	"testing"

	"muster/templates"
)

func cluster(name string, targets ...string) templates.MonitoredCluster {
	return templates.MonitoredCluster{
		Name: name, Targets: targets, CA: name + "/ca.crt", Cert: name + "/prometheus.crt", Key: name + "/prometheus.key",
	}
}

func write(t *testing.T, dir string, clusters ...templates.MonitoredCluster) Result {
	t.Helper()
	result, err := Write(dir, templates.Monitoring{Clusters: clusters}, "")
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestAClusterThatIsLeftOutIsNamed(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, cluster("prod", "a:2379"), cluster("staging", "b:2379", "c:2379"))
	for _, want := range [][]string{{"staging"}, nil} {
		if result := write(t, dir, cluster("prod", "a:2379")); !slices.Equal(result.Dropped, want) {
			t.Errorf("got %q, want %q", result.Dropped, want)
		}
	}
}
