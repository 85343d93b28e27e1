package main

import (
	"strings"
	"testing"

	"muster/provision/inventory"
)

func TestRemovalText(t *testing.T) {
	hosts := []string{"a", "b", "c", "d"}
	got := removalText(hosts, map[string][]string{
		"a": {"/x", "/y"}, "c": {"/x", "/y"}, "d": {"/x", "/data AND ALL DATA IN IT"},
	})
	want := `  a, c:
    /x
    /y
  d:
    /x
    /data AND ALL DATA IN IT
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestRemoveNamesTheLaterHosts(t *testing.T) {
	cluster := &inventory.Cluster{Hosts: []inventory.Host{{Name: "controller-0"}, {Name: "controller-1"}, {Name: "controller-2", Address: "192.0.2.3"}, {Name: "own"}}}
	if got := keepNames(cluster, "controller-1"); !strings.HasSuffix(got, ":\n  - {name: controller-2, address: \"192.0.2.3\"}\n") {
		t.Errorf("got %q", got)
	}
	if got := keepNames(cluster, "controller-2"); got != "" {
		t.Errorf("got %q", got)
	}
}
