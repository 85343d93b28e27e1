package inventories

import (
	"fmt"
	"strings"

	"muster/cmd/muster/internal/usage"
	"muster/provision/inventory"
)

// MainStore returns the cluster for all resources without a cluster of their own.
func MainStore(clusters []*inventory.Cluster) (*inventory.Cluster, error) {
	var rest []*inventory.Cluster
	for _, c := range clusters {
		if len(c.Resources()) == 0 {
			rest = append(rest, c)
		}
	}
	for _, c := range clusters {
		others := strings.Join(c.Resources(), ", ")
		switch {
		case others == "":
		case len(c.Siblings()) == 0:
			return nil, usage.Error(
				fmt.Errorf("cluster %s, for %s, has its own CA, but a kube-apiserver uses one client certificate for all its clusters", c.Name, others),
				"move it to the inventory file of the main cluster, with the same pki.dir")
		case len(rest) == 0:
			return nil, usage.Error(
				fmt.Errorf("cluster %s is only for %s, but kubeadm needs the main cluster", c.Name, others),
				"omit --cluster, or choose the main cluster; its configuration includes both")
		}
	}
	if len(rest) > 1 {
		return nil, usage.Error(
			fmt.Errorf("this command works on one cluster, but the inventory has %d: %s", len(rest), strings.Join(Names(rest), ", ")),
			"choose one, for example --cluster "+rest[0].Name)
	}
	return rest[0], nil
}
