package kubeadm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v2" // YAML 1.1, as kubeadm reads it

	"muster/provision"
	"muster/provision/inventory"
	"muster/templates"
)

// Versions returns the supported versions of the kubeadm configuration, latest first.
func Versions() []string { return []string{"v1beta4", "v1beta3"} }

// Config returns a ClusterConfiguration that has only the fields for the cluster and its siblings.
func Config(c *inventory.Cluster, apiVersion string) ([]byte, error) {
	config := templates.KubeadmConfig{APIVersion: apiVersion, Endpoints: provision.KubeadmEndpoints(c)}
	for _, sibling := range c.Siblings() {
		for _, resource := range sibling.Resources() {
			override := templates.EtcdOverride{Resource: resource}
			for _, h := range sibling.Hosts {
				override.Endpoints = append(override.Endpoints, h.ClientURL())
			}
			config.Overrides = append(config.Overrides, override)
		}
	}
	return config.Render()
}

type mapping = map[any]any

// complete adds Config to the documents of a user, and the address of the node unless they have one.
// It then calls edit with the ClusterConfiguration.
func complete(text []byte, c *inventory.Cluster, address string, edit func(mapping)) (string, error) {
	byKind, err := documents(text)
	if err != nil {
		return "", err
	}
	cluster := byKind["ClusterConfiguration"]
	if cluster == nil {
		return "", errors.New("it has no ClusterConfiguration")
	}
	if err := useCluster(cluster, c); err != nil {
		return "", err
	}
	edit(cluster)
	dropPlaceholders(byKind["InitConfiguration"])
	if address != "" {
		if byKind["InitConfiguration"] == nil {
			byKind["InitConfiguration"] = mapping{"apiVersion": cluster["apiVersion"], "kind": "InitConfiguration"}
		}
		if endpoint := child(byKind["InitConfiguration"], "localAPIEndpoint"); endpoint["advertiseAddress"] == nil {
			endpoint["advertiseAddress"] = address
		}
	}
	var texts []string
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		text, err := yaml.Marshal(byKind[kind])
		if err != nil {
			return "", err
		}
		texts = append(texts, string(text))
	}
	return strings.Join(texts, "---\n"), nil
}

// advertisedIn returns the advertiseAddress in a result of complete; empty if kubeadm is to choose it.
func advertisedIn(config string) string {
	byKind, _ := documents([]byte(config)) // complete has read them
	endpoint, _ := byKind["InitConfiguration"]["localAPIEndpoint"].(mapping)
	address, err := netip.ParseAddr(fmt.Sprint(endpoint["advertiseAddress"]))
	if err != nil || address.IsUnspecified() {
		return ""
	}
	return address.WithZone("").String()
}

func documents(text []byte) (map[string]mapping, error) {
	byKind := map[string]mapping{}
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document mapping
		err := decoder.Decode(&document)
		switch kind := fmt.Sprint(document["kind"]); {
		case errors.Is(err, io.EOF):
			return byKind, nil
		case err != nil:
			return nil, errors.New(strings.Join(strings.Fields(err.Error()), " "))
		case byKind[kind] != nil:
			return nil, fmt.Errorf("it has two documents of the kind %s", kind)
		case document != nil:
			byKind[kind] = document
		}
	}
}

func useCluster(config mapping, c *inventory.Cluster) error {
	if err := checkLocalEtcd(child(child(config, "etcd"), "local"), c); err != nil {
		return err
	}
	text, err := Config(c, path.Base(fmt.Sprint(config["apiVersion"])))
	if err != nil {
		return err
	}
	var ours mapping
	if err := yaml.Unmarshal(text, &ours); err != nil {
		return err
	}
	config["etcd"] = ours["etcd"]
	switch args := child(ours, "apiServer")["extraArgs"].(type) {
	case mapping: // v1beta3
		maps.Copy(child(child(config, "apiServer"), "extraArgs"), args)
	case []any:
		server := child(config, "apiServer")
		theirs, _ := server["extraArgs"].([]any)
		server["extraArgs"] = append(slices.DeleteFunc(theirs, func(arg any) bool {
			fields, _ := arg.(mapping)
			return fields["name"] == "etcd-servers-overrides"
		}), args...)
	}
	return nil
}

// child returns the mapping under a key, and creates it if it is missing.
func child(parent mapping, key string) mapping {
	found, ok := parent[key].(mapping)
	if !ok {
		found = mapping{}
		parent[key] = found
	}
	return found
}
