package kube

import (
	"fmt"
	"strings"

	"gopkg.in/yaml.v3"

	"muster/provision/inventory"
)

// followInArguments updates the lists of members in apiServer.extraArgs, which kubeadm upgrade writes into the manifests.
func followInArguments(c *inventory.Cluster, former ...string) edit {
	members := memberURLs(c)
	follow := func(list, separator string) string {
		if have := strings.Split(list, separator); namesCluster(have, members, former) && !sameURLs(have, members) {
			return strings.Join(members, separator)
		}
		return list
	}
	return func(fields map[string]yaml.Node, _ map[string]*string) (made *KubeadmChange, _ error) {
		for _, a := range extraArguments(fields["apiServer"]) {
			switch a.name {
			case "etcd-servers":
				made = made.and(a.set(follow(a.value.Value, ",")))
			case "etcd-servers-overrides":
				overrides := strings.Split(a.value.Value, ",")
				for i, override := range overrides {
					if resource, list, ok := strings.Cut(override, "#"); ok {
						overrides[i] = resource + "#" + follow(list, ";")
					}
				}
				made = made.and(a.set(strings.Join(overrides, ",")))
			}
		}
		return made, nil
	}
}

type argument struct {
	name  string
	value *yaml.Node
}

func (a argument) set(want string) *KubeadmChange {
	have := a.value.Value
	if have == want {
		return nil
	}
	a.value.SetString(want)
	return &KubeadmChange{
		Detail:  fmt.Sprintf("--%s: %s -> %s", a.name, have, want),
		Problem: fmt.Sprintf("has --%s=%s, but the members need %s", a.name, have, want),
	}
}

// extraArguments reads the map of v1beta3, and the list of v1beta4.
func extraArguments(component yaml.Node) (all []argument) {
	args := field(&component, "extraArgs")
	for i, item := range args.Content {
		if args.Kind == yaml.SequenceNode {
			all = append(all, argument{field(item, "name").Value, field(item, "value")})
		} else if i%2 == 1 {
			all = append(all, argument{args.Content[i-1].Value, item})
		}
	}
	return all
}

// field returns an empty node for a name that the mapping lacks.
func field(mapping *yaml.Node, name string) *yaml.Node {
	for i := 1; i < len(mapping.Content); i += 2 {
		if mapping.Content[i-1].Value == name {
			return mapping.Content[i]
		}
	}
	return &yaml.Node{}
}
