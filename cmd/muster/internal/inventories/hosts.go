package inventories

import (
	"muster/provision/inventory"
)

// HostNames returns the names of the controllers, in the order of the inventory.
func HostNames(cluster *inventory.Cluster) []string {
	names := make([]string, len(cluster.Hosts))
	for i, h := range cluster.Hosts {
		names[i] = h.Name
	}
	return names
}

// ListHosts is the hint for an unknown host.
const ListHosts = "run muster validate to list the hosts"
