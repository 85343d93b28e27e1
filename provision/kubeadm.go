package provision

import (
	"muster/provision/internal/step/kube"
	"muster/provision/inventory"
)

// KubeadmEndpoints returns the URLs for etcd.external in kubeadm's ClusterConfiguration.
func KubeadmEndpoints(cluster *inventory.Cluster) []string { return kube.Endpoints(cluster) }
