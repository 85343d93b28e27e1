package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/inventory"
)

// With etcd.external in its ClusterConfiguration, kubeadm writes no manifest for etcd, adds no member
// and pulls no image. The configuration is changed through the Kubernetes API, because the value in
// the store can be encrypted.

// KubeadmConfigMap is where kubeadm stores its configuration.
const KubeadmConfigMap = "kube-system/kubeadm-config"

// Kubeadm is a wanted state of the configuration. The zero value wants no change.
type Kubeadm struct {
	nodes []*engine.Host // may have a control plane
	edits []edit
}

// KubeadmOf returns the configuration for the cluster of a run. The facts of the hosts must be known.
func KubeadmOf(r *engine.Run) Kubeadm {
	known := collector.ReadLedger(r.Cluster).OrZero()
	former := known.ClientURLs()
	arguments := followInArguments(r.Cluster, former...)
	if len(r.Cluster.Resources()) > 0 { // the field etcd describes the main cluster
		return Kubeadm{Machines(r), []edit{arguments}}
	}
	replacing := r.Only(func(h *engine.Host) bool {
		return r.Cluster.Topology == inventory.Stacked || h.Facts.Adoption.Installer == string(oldetcd.Kubeadm)
	})
	return Kubeadm{slices.Concat(replacing, r.APIServers), []edit{useCluster(r.Cluster, len(replacing) > 0, former...), arguments}}
}

// AdoptedKubeadm returns the configuration for a cluster that replaces kubeadm's etcd on the nodes.
func AdoptedKubeadm(c *inventory.Cluster, nodes []*engine.Host) Kubeadm {
	return Kubeadm{nodes, []edit{useCluster(c, true)}}
}

// ReturnedKubeadm returns the configuration from before the adoption.
func ReturnedKubeadm(nodes []*engine.Host) Kubeadm {
	return Kubeadm{nodes, []edit{editEtcd(useLocal)}}
}

// Compare returns the change that Update would make: nil if the configuration is right, or if
// there is no control plane of kubeadm.
func (c Kubeadm) Compare(ctx context.Context) (*KubeadmChange, error) { return c.onAnyNode(ctx, false) }

// Update makes the change. It waits for a kube-apiserver, which needs time after a restart of its
// member.
func (c Kubeadm) Update(ctx context.Context, patience time.Duration) error {
	for deadline := time.Now().Add(patience); ; {
		_, err := c.onAnyNode(ctx, true)
		if err == nil || time.Now().After(deadline) {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

func (c Kubeadm) onAnyNode(ctx context.Context, write bool) (_ *KubeadmChange, failure error) {
	for _, h := range c.nodes {
		if h.Remote == nil {
			continue
		}
		change, err := c.onNode(ctx, h, write)
		if err == nil {
			return change, nil
		}
		if failure == nil && !errors.Is(err, errNoConfig) {
			failure = fmt.Errorf("access the ConfigMap %s from %s: %w", KubeadmConfigMap, h.Name, err)
		}
	}
	return nil, failure
}

func (c Kubeadm) onNode(ctx context.Context, h *engine.Host, write bool) (*KubeadmChange, error) {
	api, err := newClient(ctx, h)
	if err != nil {
		return nil, err
	}
	cm, err := api.get(ctx)
	if err != nil {
		return nil, err
	}
	change, err := cm.apply(c.edits...)
	if err != nil || change == nil || !write {
		return change, err
	}
	return change, h.Change(ctx, fmt.Sprintf("updated the ConfigMap %s (%s)", KubeadmConfigMap, change.Detail), func(ctx context.Context) error {
		return api.patch(ctx, cm)
	})
}

// Patience returns the time for Update. The kubelet delays the restart of a kube-apiserver that
// has ended without its store, so this is a multiple of the time for a member.
func Patience(memberTimeout time.Duration) time.Duration { return 5 * memberTimeout }
