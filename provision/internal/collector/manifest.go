package collector

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

// Manifest is the file of a static pod with a kube-apiserver. It can have secrets.
type Manifest struct {
	Path, Text string
}

// manifestsScript omits the files that the kubelet ignores, which begin with a dot.
const manifestsScript = `for file in /etc/kubernetes/manifests/*; do
	if [ -f "$file" ] && answers 1,2 grep -qsF -e --` + serversFlag + ` "$file"; then section manifest "$file"; must cat "$file"; fi
done`

func readManifests(ctx context.Context, host *remote.Host) (all []Manifest, err error) {
	ctx, cancel := within(ctx, host.Limit(componentsLimit))
	defer cancel()
	sections, err := query.All(ctx, host, remote.Command{Label: "read the manifest of the kube-apiserver", Script: manifestsScript})
	for _, s := range sections {
		all = append(all, Manifest{s.Subject, s.Output})
	}
	return all, err
}

// manifestOf returns the manifest of a pod; nil unless exactly one fits, and muster can give it the flags.
// An interrupted run may have written them already.
func manifestOf(ctx context.Context, host *remote.Host, p Component, flags map[string]string) (*Manifest, error) {
	all, err := readManifests(ctx, host)
	all = slices.DeleteFunc(all, func(m Manifest) bool {
		written := m.component()
		same := written.HasFlags(storeFlags(p.storeLists(), StoreList.URLs)) || written.HasFlags(flags)
		return !same || written.Flag("secure-port") != p.Flag("secure-port") || written.Flag("bind-address") != p.Flag("bind-address")
	})
	if err != nil || len(all) != 1 {
		return nil, err
	}
	if _, err := all[0].With(flags); err != nil {
		return nil, nil //nolint:nilerr // a person has to change it
	}
	return &all[0], nil
}

// fillWaiting gives a kube-apiserver without a process the arguments of its manifest.
func fillWaiting(ctx context.Context, host *remote.Host, processes []Component) error {
	at := slices.IndexFunc(processes, func(p Component) bool { return p.Name == APIServer && p.PID == "" })
	if at < 0 {
		return nil
	}
	all, err := readManifests(ctx, host)
	for _, m := range all {
		if path.Base(m.Path) == APIServer+".yaml" {
			processes[at].args = m.component().args
		}
	}
	return err
}

// words returns the command and the arguments of the container that has the stores.
func (m Manifest) words() []yaml.Node {
	var pod struct {
		Spec struct {
			Containers []struct{ Command, Args []yaml.Node }
		}
	}
	if yaml.Unmarshal([]byte(m.Text), &pod) != nil {
		return nil
	}
	for _, c := range pod.Spec.Containers {
		words := slices.Concat(c.Command, c.Args)
		if slices.ContainsFunc(words, func(word yaml.Node) bool { return strings.Contains(word.Value, "--"+serversFlag) }) {
			return words
		}
	}
	return nil
}

// component has the arguments of the manifest, also if they are a script for a shell.
func (m Manifest) component() (p Component) {
	for _, word := range m.words() {
		p.args = append(p.args, strings.Fields(word.Value)...)
	}
	return p
}

var errForm = errors.New("muster cannot change the flags in this form of a manifest")

// With returns the manifest with other values of some flags. All other bytes stay.
func (m Manifest) With(flags map[string]string) (Manifest, error) {
	for name, value := range flags {
		before := m.component()
		old, words := strings.Join(before.values(name), ","), m.words()
		at := slices.IndexFunc(words, func(word yaml.Node) bool { return slices.ContainsFunc(strings.Fields(word.Value), isFlag(name)) })
		if at < 0 || old == "" {
			return m, errForm
		}
		lines := strings.SplitAfter(m.Text, "\n")
		start := len(strings.Join(lines[:min(words[at].Line-1, len(lines))], ""))
		start += flagEnd(m.Text[start:], name)
		offset := strings.Index(m.Text[start:], old)
		if offset < 0 {
			return m, errForm
		}
		m.Text = m.Text[:start+offset] + value + m.Text[start+offset+len(old):]
		if after := m.component(); len(after.args) != len(before.args) || !after.HasFlags(map[string]string{name: value}) {
			return m, errForm
		}
	}
	return m, nil
}

func isFlag(name string) func(string) bool {
	return func(word string) bool { return word == "--"+name || strings.HasPrefix(word, "--"+name+"=") }
}

// flagEnd returns the offset after the first mention of a flag that is not the beginning of a longer one.
func flagEnd(text, name string) (offset int) {
	for {
		at := strings.Index(text[offset:], "--"+name)
		if at < 0 {
			return len(text)
		}
		if offset += at + len("--"+name); !strings.HasPrefix(text[offset:], "-") {
			return offset
		}
	}
}
