package templates

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"gopkg.in/yaml.v3"
)

// EtcdPod is the manifest from which the kubelet of a control-plane node runs
// the server. It has kubeadm's fields and kubeadm's order: to kubeadm, and to
// who compares, it is a manifest of its own, with another image.
type EtcdPod struct {
	AdvertiseClientURLs string // with commas between
	Image               string
	MetricsPort         int
	DataDir             string // absolute path on the host, and in the container
	CertificatesDir     string // likewise
	Args                []Argument
	// Variables are as in MusterdUnit.
	Variables map[string]string
	// Guard is as in MusterdUnit. It is a volume, which kubeadm's manifest does not have.
	Guard string
	// HostRoots mounts the root certificates of the host.
	HostRoots bool
	// NoReadyz gives the probes the route of an etcd before 3.4.29 or 3.5.11.
	NoReadyz  bool
	Resources Resources
}

// Render returns the text of the manifest.
func (p EtcdPod) Render() ([]byte, error) {
	p.Args = slices.SortedStableFunc(slices.Values(p.Args), func(a, b Argument) int { return cmp.Compare(a.Flag, b.Flag) })
	return render("etcd.yaml.tmpl", template.FuncMap{
		"yaml": yamlScalar, "argument": podArgument, "startupProbes": p.startupProbes, "quantities": p.Resources.quantities,
	}, p)
}

// startupProbes gives a member an hour to receive each 8 GiB of its quota, because the kubelet cannot follow the progress.
func (p EtcdPod) startupProbes() int64 {
	const inAnHour, mostHours = 360, 24
	for _, a := range p.Args {
		if quota, err := strconv.ParseInt(a.Value, 0, 64); err == nil && a.Flag == "quota-backend-bytes" {
			if quota < 0 { // no limit
				return inAnHour * mostHours
			}
			return inAnHour * min((quota-1)/(8<<30)+1, mostHours)
		}
	}
	return inAnHour
}

// podArgument writes a flag the way kubeadm does: one word, true in full.
func podArgument(a Argument) (string, error) {
	if a.Value == "" && !a.Joined {
		a.Value = "true"
	}
	return yamlScalar("--" + a.Flag + "=" + escapeVariables(a.Value))
}

// escapeVariables keeps the kubelet from replacing $(NAME) and $$ in a command.
func escapeVariables(s string) string { return strings.ReplaceAll(s, "$", "$$") }

// containerVariables undoes escapeVariables, as the kubelet does. No command refers to
// a variable.
func containerVariables(s string) string { return strings.ReplaceAll(s, "$$", "$") }

// yamlScalar writes a string in one line so that YAML reads the same string.
func yamlScalar(s string) (string, error) {
	node := yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s}
	if strings.ContainsAny(s, "\n\r\t") {
		node.Style = yaml.DoubleQuotedStyle
	}
	text, err := yaml.Marshal(&node)
	return strings.TrimSuffix(string(text), "\n"), err
}
