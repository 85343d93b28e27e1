package collector

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"gopkg.in/yaml.v3"

	"muster/provision/base/section"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

// roomScript prints the size of the machine, traces of pods from the API, whose UIDs have hyphens, and what Kubernetes
// knows of the node $1. It prints the pods with the template $2. Without a name, the kubelet's user has it.
//
//go:embed scripts/room.sh
var roomScript string

// podsTemplate makes kubectl print a list of listedPod. Whole pods would be too long, and can have secrets.
const podsTemplate = `{{define "amounts"}}{ {{with .}}cpu: "{{or .cpu ""}}", memory: "{{or .memory ""}}"{{end}} }{{end}}
{{- define "containers"}}[{{range .}}
    {restartPolicy: "{{or .restartPolicy ""}}", resources: {requests: {{template "amounts" .resources.requests}} } },{{end}} ]{{end}}
{{- range .items}}
- name: "{{.metadata.namespace}}/{{.metadata.name}}"
  mirror: {{with .metadata.annotations}}{{if index . "kubernetes.io/config.mirror"}}true{{end}}{{end}}
  allocated: [{{range .status.containerStatuses}}{{template "amounts" .allocatedResources}},{{end}}]
  containers: {{template "containers" .spec.containers}}
  initContainers: {{template "containers" .spec.initContainers}}
  resources: {requests: {{template "amounts" .spec.resources.requests}} }
  overhead: {{template "amounts" .spec.overhead}}
{{- end}}`

type listedPod struct {
	Name string
	// Mirror reports the copy of a static pod in the API.
	Mirror bool
	// Allocated is what the containers still hold while they are made smaller.
	Allocated []etcdconfig.Quantities
	Spec      podSpec `yaml:",inline"`
}

type podSpec struct {
	RestartPolicy  string `yaml:"restartPolicy"`
	Containers     []containerSpec
	InitContainers []containerSpec `yaml:"initContainers"`
	Resources      etcdconfig.Resources
	Overhead       etcdconfig.Quantities
}

type containerSpec struct {
	Name, Image   string
	RestartPolicy string `yaml:"restartPolicy"`
	Resources     etcdconfig.Resources
}

// requests counts as the kubelet does. Init containers run one at a time, but a sidecar stays.
func (s podSpec) requests() etcdconfig.Amounts {
	var running, peak etcdconfig.Amounts
	for _, c := range s.InitContainers {
		with := running.Plus(c.Resources.Requested())
		if peak = larger(peak, with); c.RestartPolicy == "Always" {
			running = with
		}
	}
	for _, c := range s.Containers {
		running = running.Plus(c.Resources.Requested())
	}
	return larger(larger(peak, running), s.Resources.Requests.Amounts()).Plus(s.Overhead.Amounts())
}

func larger(a, b etcdconfig.Amounts) etcdconfig.Amounts {
	return etcdconfig.Amounts{MilliCPU: max(a.MilliCPU, b.MilliCPU), Bytes: max(a.Bytes, b.Bytes)}
}

// Room is what a node has for its static pods.
type Room struct {
	// Size is what all pods may request together. On a node without Kubernetes it is the whole machine, of which the
	// kubelet may reserve a part, and zero if that is unknown.
	Size etcdconfig.Amounts
	// Ordinary are the pods from the API that have not ended.
	Ordinary []PodRequests
}

// PodRequests is what a pod takes of its node.
type PodRequests struct {
	Name     string
	Requests etcdconfig.Amounts
}

// ReadRoom fails if Kubernetes does not answer, unless the node has no trace of an ordinary pod.
func ReadRoom(ctx context.Context, host *remote.Host, node Node) (Room, error) {
	ctx, cancel := within(ctx, host.Limit(componentsLimit))
	defer cancel()
	result, err := query.Run(ctx, host, remote.Command{
		Label: "read the size and the pods of the node", Script: roomScript, Args: []string{node.Name, podsTemplate},
	})
	if err != nil {
		return Room{}, err
	}
	return parseRoom(result.List)
}

func parseRoom(sections section.List) (Room, error) {
	texts := map[string]string{}
	for _, s := range sections {
		texts[s.Name] = s.Text()
	}
	if failure := sections.Named("allocatable", "pods").Err(); failure != nil {
		if texts["traces"] != "" {
			return Room{}, failure
		}
		if err := sections.Named("traces", "cpus", "memory").Err(); err != nil {
			return Room{}, err
		}
		machine := etcdconfig.Quantities{CPU: texts["cpus"]}
		if words := strings.Fields(texts["memory"]); len(words) == 3 {
			machine.Memory = words[1] + "Ki"
		}
		return Room{Size: machine.Amounts()}, nil
	}
	var size etcdconfig.Quantities
	var pods []listedPod
	if err := cmp.Or(json.Unmarshal([]byte(texts["allocatable"]), &size), yaml.Unmarshal([]byte(texts["pods"]), &pods)); err != nil {
		return Room{}, fmt.Errorf("read the output of kubectl: %w", err)
	}
	room := Room{Size: size.Amounts()}
	if room.Size.MilliCPU == 0 || room.Size.Bytes == 0 {
		return Room{}, errors.New("the node has not told Kubernetes its size")
	}
	for _, p := range pods {
		var held etcdconfig.Amounts
		for _, q := range p.Allocated {
			held = held.Plus(q.Amounts())
		}
		if !p.Mirror {
			room.Ordinary = append(room.Ordinary, PodRequests{Name: p.Name, Requests: larger(p.Spec.requests(), held)})
		}
	}
	return room, nil
}
