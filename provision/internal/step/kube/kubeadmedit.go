package kube

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"muster/pki"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
)

// savedAnnotation has etcd.local as JSON, for adopt --undo. kubeadm upgrade keeps annotations.
const savedAnnotation = "muster.local/etcd-before-muster"

const loopback = "https://127.0.0.1:"

// Endpoints returns the URLs for etcd.external. A stacked kube-apiserver uses the member of its own
// node, so the list stays valid when members change. That needs the same port on all nodes, and 127.0.0.1 in their certificates.
func Endpoints(c *inventory.Cluster) []string {
	port := c.Hosts[0].Server.ClientPort
	samePort := !slices.ContainsFunc(c.Hosts, func(h inventory.Host) bool { return h.Server.ClientPort != port })
	if c.Topology == inventory.Stacked && samePort && pki.ServesLoopback(c.PKI.Dir, desired.Certificates(c)) {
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

// and joins two changes, each of which may be nil.
func (c *KubeadmChange) and(other *KubeadmChange) *KubeadmChange {
	if c == nil || other == nil {
		return cmp.Or(c, other)
	}
	return &KubeadmChange{Detail: c.Detail + "; " + other.Detail, Problem: c.Problem + ", and " + other.Problem}
}

// edit changes the fields of a ClusterConfiguration and the annotations. It returns nil if they are right.
type edit func(fields map[string]yaml.Node, annotations map[string]*string) (*KubeadmChange, error)

var errInvalidConfig = errors.New("it does not contain a valid ClusterConfiguration")

// editEtcd returns an edit of the field etcd.
func editEtcd(change func(*etcdSection, map[string]*string) (*KubeadmChange, error)) edit {
	return func(fields map[string]yaml.Node, annotations map[string]*string) (*KubeadmChange, error) {
		var etcd etcdSection
		section := fields["etcd"]
		if section.Decode(&etcd) != nil {
			return nil, errInvalidConfig
		}
		made, err := change(&etcd, annotations)
		if made == nil || err != nil {
			return nil, err
		}
		err = section.Encode(etcd)
		fields["etcd"] = section
		return made, err
	}
}

// useCluster makes kubeadm use the cluster as an external etcd. replacesLocal says that the cluster
// has taken the place of kubeadm's etcd. Otherwise a local etcd is another cluster.
func useCluster(c *inventory.Cluster, replacesLocal bool, former ...string) edit {
	return editEtcd(func(etcd *etcdSection, annotations map[string]*string) (*KubeadmChange, error) {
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
	})
}

// namesCluster reports whether a list names members, or only former ones. Other lists, such as a load balancer, are the user's.
func namesCluster(list, members, former []string) bool {
	hasMember := slices.ContainsFunc(list, func(url string) bool { return slices.Contains(members, url) })
	hasOther := slices.ContainsFunc(list, func(url string) bool { return !slices.Contains(former, url) })
	return hasMember || len(list) > 0 && !hasOther
}

func sameURLs(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// follow updates the endpoints if they are those of the cluster.
func (e *external) follow(c *inventory.Cluster, former []string) *KubeadmChange {
	have, want := e.Endpoints, memberURLs(c)
	switch {
	case c.Topology == inventory.Stacked && len(have) == 1 && strings.HasPrefix(have[0], loopback):
		want = Endpoints(c)
	case !namesCluster(have, want, former):
		return nil
	}
	if sameURLs(have, want) {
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

// apply makes edits. The other fields keep their text: kubeadm reads YAML 1.1, in which more
// strings need quotes.
func (cm *configMap) apply(edits ...edit) (made *KubeadmChange, err error) {
	var fields map[string]yaml.Node
	if yaml.Unmarshal([]byte(cm.Data.ClusterConfiguration), &fields) != nil || len(fields) == 0 {
		return nil, errInvalidConfig
	}
	if cm.Metadata.Annotations == nil {
		cm.Metadata.Annotations = map[string]*string{}
	}
	for _, edit := range edits {
		change, err := edit(fields, cm.Metadata.Annotations)
		if err != nil {
			return nil, err
		}
		made = made.and(change)
	}
	if made == nil {
		return nil, nil
	}
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	err = errors.Join(encoder.Encode(fields), encoder.Close())
	cm.Data.ClusterConfiguration = text.String()
	return made, err
}
