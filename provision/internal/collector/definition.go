package collector

import (
	"context"
	_ "embed"
	"path"
	"slices"
	"strings"

	"muster/provision/base/section"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
	"muster/templates"
)

//go:embed scripts/definitions.sh
var definitionsScript string

// definition is a unit or a manifest with a kube-apiserver. Its Component has the arguments of the next start.
type definition struct {
	Component
	// place is the name of the unit or the path of the manifest. The state of a manifest is that of the kubelet, or "missing".
	place, state string
}

func readDefinitions(ctx context.Context, host *remote.Host) (all []definition, err error) {
	ctx, cancel := within(ctx, host.Limit(componentsLimit))
	defer cancel()
	sections, err := query.All(ctx, host, remote.Command{
		Label: "read the units of the kube-apiserver", Functions: hostdata.APIServerUnitsFunction, Script: definitionsScript,
	})
	for _, s := range sections.Named("unit", "pod") {
		all = append(all, parseDefinition(s, sections.About(s.Subject).Get("state").Text()))
	}
	return all, err
}

// parseDefinition leaves the arguments empty if they cannot be known, as with variables or invalid YAML.
func parseDefinition(s section.Section, state string) (d definition) {
	text := s.Output
	d.place, d.state, d.Name, d.Pod = s.Subject, state, APIServer, s.Name == "pod"
	if d.Pod {
		d.args = Manifest{Text: text}.component().args
	} else if command, _, err := templates.ReadUnit(text); err == nil {
		d.args = strings.Fields(strings.Join(command, " "))
	}
	if !d.Pod {
		d.Unit = d.place
	}
	if strings.Contains(text, "$") {
		d.args = nil
	}
	d.CA.Path, d.Client.Path = d.Flag("etcd-cafile"), d.Flag("etcd-certfile")
	return d
}

// whyStopped explains the lack of a process. It is empty for an active unit, whose process muster may not recognize.
func (d definition) whyStopped() string {
	switch {
	case d.state == "missing":
		return "its manifest " + d.place + " is missing"
	case d.Pod && d.state != "active":
		return "the kubelet is " + d.state
	case d.Pod:
		return "the kubelet has no process for " + d.place
	case d.state == "active":
		return ""
	case d.state == "activating":
		return d.place + " ends after each start"
	}
	return d.place + " is " + d.state
}

// untriedFlags names the flags that the next start has otherwise than a process. Their values can be secrets.
func (d definition) untriedFlags(running Component) (names []string) {
	if d.Flag(serversFlag)+d.CA.Path == "" { // a script may supply the arguments
		return nil
	}
	own := d.args[slices.IndexFunc(d.args, func(word string) bool { return path.Base(word) == APIServer })+1:] // without those of a wrapper
	now, next := etcdconfig.Of(strings.Fields(strings.Join(running.args, " ")), nil), etcdconfig.Of(own, nil)
	for name, value := range next {
		if value != now[name] && !strings.ContainsAny(value, `%"'\`) { // systemd or a shell replaces these
			names = append(names, "--"+oneLine(name))
		}
	}
	for name := range now {
		if _, kept := next[name]; !kept {
			names = append(names, "--"+name)
		}
	}
	slices.Sort(names)
	return names
}
