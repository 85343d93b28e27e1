package collector

import (
	"cmp"
	"context"
	_ "embed"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"muster/provision/base/section"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

// staticPodsScript prints the manifests, the containers that have a process, and the pods that the kubelet has refused:
// the present kubelet, and any kubelet since the time $1. It needs no kube-apiserver and no client for the runtime.
//
// Each container mounts its termination log from a path with the UID of its pod and its own name. The directory of
// the pod's logs has the name for that UID. A kubelet judges all pods at its start, and later only a changed one, so
// the two ends of its journal are enough.
//
//go:embed scripts/staticpods.sh
var staticPodsScript string

// Node is what the kubelet of a machine is to run from files.
type Node struct {
	// Now is the time of the machine.
	Now time.Time
	// Name is that in Kubernetes; empty if no static pod has been started.
	Name string
	Pods []StaticPod

	// server is the URL in admin.conf.
	server string
}

// StaticPod is a pod of a Node.
type StaticPod struct {
	diagnosis.StaticPod
	Requests etcdconfig.Amounts
	// Runs reports that each of its containers has a process. That of a refused pod can last for a while.
	Runs bool
	// MayEnd reports a pod that the kubelet does not start again after it has done its work.
	MayEnd bool
	// Crowded is a recent refusal for lack of CPUs or memory, also by a kubelet that has ended.
	Crowded diagnosis.Quote

	containers []string
	tag        string // of the image of its first container
	changed    time.Time
}

// Works reports whether the pod runs, and the kubelet will keep it.
func (p StaticPod) Works() bool { return p.Runs && p.Refusal.Line == "" }

// Pod returns nil if the node has no manifest for it.
func (n Node) Pod(namespace, name string) *StaticPod {
	if at := slices.IndexFunc(n.Pods, func(p StaticPod) bool { return p.Namespace == namespace && p.Name == name }); at >= 0 {
		return &n.Pods[at]
	}
	return nil
}

// ReadNode needs root. StaticPod.Crowded is from after the time since of the machine, and empty if that is zero.
func ReadNode(ctx context.Context, host *remote.Host, since time.Time) (Node, error) {
	ctx, cancel := within(ctx, host.Limit(componentsLimit))
	defer cancel()
	sections, err := query.All(ctx, host, remote.Command{
		Label: "look at the static pods", Script: staticPodsScript, Args: []string{strconv.FormatInt(max(0, since.Unix()), 10)},
	})
	return parseNode(sections), err
}

func parseNode(sections section.List) (n Node) {
	texts := map[string]string{}
	for _, s := range sections {
		if texts[s.Name] = s.Output; s.Name == "manifest" {
			n.addManifest(s.Subject, sections.About(s.Subject).Get("changed").Output, s.Output)
		}
	}
	n.Now = unixTime(texts["now"])
	if words := strings.Fields(texts["server"]); len(words) == 2 { // with several clusters it is no file of kubeadm
		n.server = strings.Trim(words[1], `"'`)
	}
	for dir := range strings.FieldsSeq(texts["logs"]) {
		n.addProcesses(dir, texts["mounts"])
	}
	for _, l := range logLines(texts["refusals"]) {
		// The kubelet judges a pod again when its manifest changes.
		if p := n.subjectOf(l); p != nil && !l.time.Before(p.changed) {
			p.Refusal = refusalIn(l)
		}
	}
	for _, l := range logLines(texts["recent"]) {
		if p := n.subjectOf(l); p != nil && diagnosis.LacksRoom(refusalIn(l)) {
			p.Crowded = refusalIn(l)
		}
	}
	return n
}

func unixTime(text string) time.Time {
	seconds, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(seconds, 0)
}

// addManifest skips a file that the kubelet would ignore.
func (n *Node) addManifest(file, changed, text string) {
	var manifest struct {
		Metadata struct{ Name, Namespace string }
		Spec     podSpec
	}
	if yaml.Unmarshal([]byte(text), &manifest) != nil || manifest.Metadata.Name == "" || len(manifest.Spec.Containers) == 0 {
		return
	}
	pod := StaticPod{changed: unixTime(changed), MayEnd: cmp.Or(manifest.Spec.RestartPolicy, "Always") != "Always"}
	pod.Namespace, pod.Name, pod.Manifest = cmp.Or(manifest.Metadata.Namespace, "default"), manifest.Metadata.Name, file
	for _, c := range manifest.Spec.Containers {
		pod.containers = append(pod.containers, c.Name)
	}
	pod.Requests = manifest.Spec.requests()
	image, _, _ := strings.Cut(manifest.Spec.Containers[0].Image, "@")
	_, pod.tag, _ = strings.Cut(path.Base(image), ":")
	switch same := n.Pod(pod.Namespace, pod.Name); {
	case same == nil:
		n.Pods = append(n.Pods, pod)
	case path.Base(file) == pod.Name+".yaml":
		pod.Copies = append(same.Copies, same.Manifest)
		*same = pod
	default:
		same.Copies = append(same.Copies, file)
	}
}

// named returns the pod for a name to which the kubelet has added that of the node. The name of one pod can begin
// with that of another, as with etcd and etcd-events.
func (n *Node) named(namespace, name string) (found *StaticPod) {
	for i, p := range n.Pods {
		if p.Namespace == namespace && strings.HasPrefix(name, p.Name+"-") && (found == nil || len(p.Name) > len(found.Name)) {
			found = &n.Pods[i]
		}
	}
	return found
}

// addProcesses takes the name of a directory with logs, NAMESPACE_NAME_UID. The UID of a pod from the API has hyphens.
func (n *Node) addProcesses(dir, mounts string) {
	words := strings.Split(dir, "_")
	if len(words) != 3 || strings.Contains(words[2], "-") {
		return
	}
	lacksProcess := func(container string) bool {
		return !strings.Contains(mounts, "/"+words[2]+"/containers/"+container+"/")
	}
	if p := n.named(words[0], words[1]); p != nil && !slices.ContainsFunc(p.containers, lacksProcess) {
		p.Runs, n.Name = true, strings.TrimPrefix(words[1], p.Name+"-")
	}
}

// refusedPod matches in both formats of the kubelet's log: text and JSON.
var refusedPod = regexp.MustCompile(` pod="(?<namespace>[^"/]+)/(?<name>[^"]+)"|` +
	`"pod":\{"name":"(?<name>[^"]+)","namespace":"(?<namespace>[^"]+)"`)

func (n *Node) subjectOf(l logLine) *StaticPod {
	match := refusedPod.FindStringSubmatchIndex(l.text)
	if match == nil {
		return nil
	}
	namespace, name, _ := strings.Cut(string(refusedPod.ExpandString(nil, "${namespace}/${name}", l.text, match)), "/")
	p := n.named(namespace, name)
	if p != nil && n.Name != "" && name != p.Name+"-"+n.Name { // a pod from the API, such as etcd-backup-28731
		return nil
	}
	return p
}

var refusalNoise = regexp.MustCompile(` (podUID|operation)="[^"]*"|,"(podUID|operation)":"[^"]*"|"ts":[\d.]+,`)

func refusalIn(l logLine) diagnosis.Quote {
	l.text = refusalNoise.ReplaceAllString(l.text, "")
	return diagnosis.Quote{Source: "the kubelet", Time: l.time, Line: l.message()}
}

// readKubeadm reads the static pods for which status has something to say, and tries the controlPlaneEndpoint.
func (c APIServerHost) readKubeadm(ctx context.Context, to *diagnosis.APIServerHost) {
	var node Node
	host, err := c.Connect(ctx)
	if err == nil {
		node, err = ReadNode(ctx, host, time.Time{})
	}
	var noted []diagnosis.StaticPod
	for _, p := range node.Pods {
		if p.Machine = c.Name; p.Refusal.Line != "" || len(p.Copies) > 0 {
			noted = append(noted, p.StaticPod)
		}
	}
	to.Versions = node.versions()
	if to.StaticPods = readingOf(noted, err); node.server != "" {
		to.Endpoint = readingOf(tryEndpoint(ctx, host, c.Name, node.server))
	}
}

// versions returns nil for a machine without static pods of the control plane.
func (n Node) versions() (tags map[string]string) {
	for _, name := range []string{APIServer, ControllerManager, Scheduler} {
		p := n.Pod("kube-system", name)
		if p == nil || p.tag == "" {
			continue
		}
		if tags == nil {
			tags = map[string]string{}
		}
		tags[name] = p.tag
	}
	return tags
}
