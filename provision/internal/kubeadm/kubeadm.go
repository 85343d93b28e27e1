// Package kubeadm keeps kubeadm away from the members. With etcd.external in its
// ClusterConfiguration, kubeadm writes no manifest for etcd, adds no member and pulls no image.
//
// The configuration is changed through the Kubernetes API, because the value in the store can be
// encrypted.
package kubeadm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"muster/provision/engine"
	"muster/provision/found"
	"muster/provision/inventory"
)

// ConfigMap is where kubeadm stores its configuration.
const ConfigMap = "kube-system/kubeadm-config"

// Config is a wanted state of the configuration. The zero value wants no change.
type Config struct {
	nodes []*engine.Host // may have a control plane
	edit  edit
}

// For returns the configuration for the cluster of a run. The facts of the hosts must be known.
func For(r *engine.Run) Config {
	if len(r.Cluster.Resources()) > 0 {
		return Config{} // the field etcd describes the main cluster
	}
	replacing := r.Only(func(h *engine.Host) bool {
		return r.Cluster.Topology == inventory.Stacked || h.Facts.Adoption.Installer == string(found.Kubeadm)
	})
	return Config{slices.Concat(replacing, r.APIServers), useCluster(r.Cluster, len(replacing) > 0)}
}

// Adopted returns the configuration for a cluster that replaces kubeadm's etcd on the nodes.
func Adopted(c *inventory.Cluster, nodes []*engine.Host) Config {
	return Config{nodes, useCluster(c, true)}
}

// Returned returns the configuration from before the adoption.
func Returned(nodes []*engine.Host) Config { return Config{nodes, useLocal} }

// Compare returns the change that Update would make: nil if the configuration is right, or if
// there is no control plane of kubeadm.
func (c Config) Compare(ctx context.Context) (*Change, error) { return c.onAnyNode(ctx, false) }

// Update makes the change. It waits for a kube-apiserver, which needs time after a restart of its
// member.
func (c Config) Update(ctx context.Context, patience time.Duration) error {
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

func (c Config) onAnyNode(ctx context.Context, write bool) (_ *Change, failure error) {
	for _, h := range c.nodes {
		if h.Remote == nil {
			continue
		}
		change, err := c.onNode(ctx, h, write)
		if err == nil {
			return change, nil
		}
		if failure == nil && !errors.Is(err, errNoConfig) {
			failure = fmt.Errorf("access the ConfigMap %s from %s: %w", ConfigMap, h.Name, err)
		}
	}
	return nil, failure
}

func (c Config) onNode(ctx context.Context, h *engine.Host, write bool) (*Change, error) {
	api, err := newClient(ctx, h)
	if err != nil {
		return nil, err
	}
	cm, err := api.get(ctx)
	if err != nil {
		return nil, err
	}
	change, err := cm.apply(c.edit)
	if err != nil || change == nil || !write {
		return change, err
	}
	return change, h.Change(ctx, fmt.Sprintf("updated the ConfigMap %s (%s)", ConfigMap, change.Detail), func(ctx context.Context) error {
		return api.patch(ctx, cm)
	})
}

// Patience returns the time for Update. The kubelet delays the restart of a kube-apiserver that
// has ended without its store, so this is a multiple of the time for a member.
func Patience(memberTimeout time.Duration) time.Duration { return 5 * memberTimeout }
