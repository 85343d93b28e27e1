package kube

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"muster/provision/desired"
	"muster/provision/inventory"
)

// savedAnnotation has etcd.local as JSON, for adopt --undo. kubeadm upgrade keeps annotations.
const savedAnnotation = "muster.local/etcd-before-muster"

const loopback = "https://127.0.0.1:"

// Endpoints returns the URLs for etcd.external. A stacked kube-apiserver uses the member of its own
// node, so the list stays valid when members change. That needs the same port on all nodes.
func Endpoints(c *inventory.Cluster) []string {
	port := c.Hosts[0].Server.ClientPort
	if c.Topology == inventory.Stacked && !slices.ContainsFunc(c.Hosts, func(h inventory.Host) bool { return h.Server.ClientPort != port }) {
		return []string{fmt.Sprint(loopback, port)}
	}
	return memberURLs(c)
}

func memberURLs(c *inventory.Cluster) (urls []string) {
	for _, h := range c.Hosts {
		urls = append(urls, h.ClientURL())
	}
	return urls
}

// etcdSection is the field etcd of a ClusterConfiguration.
type etcdSection struct {
	Local    map[string]any `yaml:"local,omitempty"`
	External *external      `yaml:"external,omitempty"`
}

type external struct {
	Endpoints []string `yaml:"endpoints"`
	// HTTPEndpoints is a copy of Endpoints unless the user has set it (kubeadm 1.35 and later).
	HTTPEndpoints []string       `yaml:"httpEndpoints,omitempty"`
	Rest          map[string]any `yaml:",inline"`
}

// KubeadmChange says how the configuration differs from what it should be.
type KubeadmChange struct {
	// Detail is the line in a plan, and Problem the consequence of leaving it.
	Detail, Problem string
}

// edit changes the section and the annotations. It returns nil if they are right.
type edit func(etcd *etcdSection, annotations map[string]*string) (*KubeadmChange, error)

// useCluster makes kubeadm use the cluster as an external etcd. replacesLocal says that the cluster
// has taken the place of kubeadm's etcd. Otherwise a local etcd is another cluster.
func useCluster(c *inventory.Cluster, replacesLocal bool, former ...string) edit {
	return func(etcd *etcdSection, annotations map[string]*string) (*KubeadmChange, error) {
		if etcd.External != nil {
			return etcd.External.follow(c, former), nil
		}
		if !replacesLocal {
			return nil, nil
		}
		if etcd.Local["imageRepository"] == "muster.local" { // as earlier releases printed it
			delete(etcd.Local, "imageRepository")
			delete(etcd.Local, "imageTag")
		}
		saved, err := json.Marshal(etcd.Local)
		if err != nil {
			return nil, err
		}
		text := string(saved)
		annotations[savedAnnotation] = &text
		*etcd = etcdSection{External: &external{Endpoints: Endpoints(c), Rest: map[string]any{
			"caFile": desired.KubernetesCA, "certFile": desired.KubernetesCert, "keyFile": desired.KubernetesKey,
		}}}
		return &KubeadmChange{
			Detail:  "etcd: local -> external at " + strings.Join(etcd.External.Endpoints, ","),
			Problem: "has etcd.local, so kubeadm upgrade and kubeadm join start their own etcd in the place of a member",
		}, nil
	}
}

// follow updates a list that names members, or only former ones. Other lists, such as a load balancer, are the user's.
func (e *external) follow(c *inventory.Cluster, former []string) *KubeadmChange {
	isNew := func(url string) bool { return !slices.Contains(former, url) }
	have, want := e.Endpoints, memberURLs(c)
	switch {
	case c.Topology == inventory.Stacked && len(have) == 1 && strings.HasPrefix(have[0], loopback):
		want = Endpoints(c)
	case !slices.ContainsFunc(have, func(url string) bool { return slices.Contains(want, url) }) && (len(have) == 0 || slices.ContainsFunc(have, isNew)):
		return nil
	}
	if slices.Equal(slices.Sorted(slices.Values(have)), slices.Sorted(slices.Values(want))) {
		return nil
	}
	if slices.Equal(e.HTTPEndpoints, have) {
		e.HTTPEndpoints = nil
	}
	e.Endpoints = want
	return &KubeadmChange{
		Detail: fmt.Sprintf("etcd.external.endpoints: %s -> %s",
			strings.Join(have, ","), strings.Join(want, ",")),
		Problem: fmt.Sprintf("has the endpoints %s, but the members are at %s", strings.Join(have, ","), strings.Join(want, ",")),
	}
}

// useLocal undoes useCluster.
func useLocal(etcd *etcdSection, annotations map[string]*string) (*KubeadmChange, error) {
	saved := annotations[savedAnnotation]
	if saved == nil {
		return nil, nil
	}
	*etcd, annotations[savedAnnotation] = etcdSection{}, nil
	if err := json.Unmarshal([]byte(*saved), &etcd.Local); err != nil {
		return nil, fmt.Errorf("read the annotation %s: %w", savedAnnotation, err)
	}
	return &KubeadmChange{Detail: "etcd: external -> local, as before the adoption"}, nil
}

// apply makes an edit. The other fields keep their text: kubeadm reads YAML 1.1, in which more
// strings need quotes.
func (cm *configMap) apply(change edit) (*KubeadmChange, error) {
	var fields map[string]yaml.Node
	var etcd etcdSection
	err := yaml.Unmarshal([]byte(cm.Data.ClusterConfiguration), &fields)
	section := fields["etcd"]
	if err != nil || len(fields) == 0 || section.Decode(&etcd) != nil {
		return nil, errors.New("it does not contain a valid ClusterConfiguration")
	}
	if cm.Metadata.Annotations == nil {
		cm.Metadata.Annotations = map[string]*string{}
	}
	made, err := change(&etcd, cm.Metadata.Annotations)
	if made == nil || err != nil {
		return nil, err
	}
	if err := section.Encode(etcd); err != nil {
		return nil, err
	}
	fields["etcd"] = section
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	err = errors.Join(encoder.Encode(fields), encoder.Close())
	cm.Data.ClusterConfiguration = text.String()
	return made, err
}
