package collector

import (
	"fmt"
	"strings"
	"testing"
	"text/template"

	"gopkg.in/yaml.v3"

	"muster/provision/base/section"
)

const podsOfANode = `items:
- metadata: {namespace: kube-system, name: etcd-n1, annotations: {kubernetes.io/config.mirror: a1}}
  spec: {containers: [{resources: {requests: {cpu: 100m}}}]}
- metadata: {namespace: a, name: plain, annotations: {other: x}}
  spec: {containers: [{resources: {requests: {cpu: 100m, memory: 1Ki}}}, {resources: {requests: {cpu: "1"}}}, {resources: {}}]}
- metadata: {namespace: a, name: init}
  spec:
    containers: [{resources: {requests: {cpu: 100m, memory: 2Ki}}}]
    initContainers: [{restartPolicy: Always, resources: {requests: {cpu: 50m, memory: 1Ki}}}, {resources: {requests: {cpu: 500m}}}]
- metadata: {namespace: a, name: whole}
  spec: {containers: [{resources: {}}], resources: {requests: {cpu: 200m}}, overhead: {cpu: 10m}}
- metadata: {namespace: a, name: shrinking}
  spec: {containers: [{resources: {requests: {cpu: 100m}}}]}
  status: {containerStatuses: [{allocatedResources: {cpu: 300m}}]}
`

func TestRoomOfANode(t *testing.T) {
	var list map[string]any
	var pods strings.Builder
	if err := yaml.Unmarshal([]byte(podsOfANode), &list); err != nil {
		t.Fatal(err)
	}
	if err := template.Must(template.New("").Parse(podsTemplate)).Execute(&pods, list); err != nil {
		t.Fatal(err)
	}
	size := section.Section{Name: "allocatable", Output: `{"cpu":"3","memory":"4Ki"}`}
	failure := section.Section{Name: "allocatable", Err: &section.Failure{Command: "kubectl", Status: 1, Text: "connection refused"}}
	for name, c := range map[string]struct {
		parts section.List
		want  string
	}{
		"pods": {
			section.List{size, {Name: "pods", Output: pods.String()}},
			"{{3000 4096} [{a/plain {1100 1024}} {a/init {550 3072}} {a/whole {210 0}} {a/shrinking {300 0}}]} <nil>",
		},
		"no pods":           {section.List{size, {Name: "pods", Output: "\n"}}, "{{3000 4096} []} <nil>"},
		"before Kubernetes": {section.List{{Name: "traces", Output: ""}, failure}, "{{4000 8192} []} <nil>"},
		"no answer":         {section.List{{Name: "traces", Output: "a_b_1-2-3-4-5\n"}, failure}, "status 1: connection refused"},
		"no size":           {section.List{{Name: "allocatable", Output: "{}"}, {Name: "pods", Output: ""}}, "has not told Kubernetes its size"},
		"other output":      {section.List{size, {Name: "pods", Output: "text"}}, "read the output of kubectl"},
	} {
		room, err := parseRoom(append(c.parts, sectionsOf("§cpus\n4\n§memory\nMemTotal: 8 kB\n")...))
		if got := fmt.Sprint(room, err); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
