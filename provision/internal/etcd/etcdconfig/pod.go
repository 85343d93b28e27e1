package etcdconfig

import (
	"errors"
	"path"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

// Pod is the container of a static pod that runs etcd.
type Pod struct {
	// Flags have the paths of the container.
	Flags     Flags
	Image     string
	Resources Resources

	mounts map[string]string // the host's paths by those of the container
}

type manifest struct {
	Spec struct {
		Containers []struct {
			Image         string
			Resources     Resources
			Command, Args []string
			Env           []struct{ Name, Value string }
			VolumeMounts  []struct {
				Name      string
				MountPath string `yaml:"mountPath"`
				SubPath   string `yaml:"subPath"`
			} `yaml:"volumeMounts"`
		}
		Volumes []struct {
			Name     string
			HostPath struct{ Path string } `yaml:"hostPath"`
		}
	}
}

// OfManifest reads the manifest of a static pod.
func OfManifest(text string) (*Pod, error) {
	var m manifest
	if err := yaml.Unmarshal([]byte(text), &m); err != nil {
		return nil, err
	}
	for _, c := range m.Spec.Containers {
		words := slices.Concat(c.Command, c.Args)
		if len(words) == 0 || path.Base(words[0]) != "etcd" {
			if !strings.HasPrefix(path.Base(c.Image), "etcd") {
				continue
			}
			words = strings.Fields(strings.Join(words, " ")) // of a shell
		}
		var environment []string
		for _, v := range c.Env {
			environment = append(environment, v.Name+"="+v.Value)
		}
		pod := &Pod{Flags: Of(words, environment), Image: c.Image, Resources: c.Resources, mounts: map[string]string{}}
		for _, mount := range c.VolumeMounts {
			for _, v := range m.Spec.Volumes {
				if v.Name == mount.Name && v.HostPath.Path != "" {
					pod.mounts[path.Clean(mount.MountPath)] = path.Join(v.HostPath.Path, mount.SubPath)
				}
			}
		}
		return pod, nil
	}
	return nil, errors.New("it has no container that runs etcd")
}

// OnHost returns where the host has a path of the container. A path outside the volumes stays.
func (p *Pod) OnHost(name string) string {
	name = path.Clean(name)
	for dir := name; dir != path.Dir(dir); dir = path.Dir(dir) {
		if source, mounted := p.mounts[dir]; mounted {
			return source + name[len(dir):]
		}
	}
	return name
}

// Starts reports whether a process with some flags is that of the pod.
func (p *Pod) Starts(process Flags) bool {
	return !slices.ContainsFunc([]string{"config-file", "data-dir", "listen-peer-urls"}, func(name string) bool {
		return p.Flags[name] != process[name] && !strings.Contains(p.Flags[name], "$")
	})
}

// IsMusters reports whether muster has built the image.
func (p *Pod) IsMusters() bool { return strings.HasPrefix(p.Image, "muster.local/") }
