// Package practice is the name that package simulated had in 0.1.0.
//
// Deprecated: use package simulated.
package practice

import "muster/provision/simulated"

// MaxHosts is simulated.MaxHosts.
const MaxHosts = simulated.MaxHosts

type (
	// Cluster is simulated.Cluster.
	Cluster = simulated.Cluster
	// ClusterOptions is simulated.ClusterOptions.
	ClusterOptions = simulated.ClusterOptions
	// Faults is simulated.Faults.
	Faults = simulated.Faults
	// Host is simulated.Host.
	Host = simulated.Host
	// HostOptions is simulated.HostOptions.
	HostOptions = simulated.HostOptions
	// Ports is simulated.Ports.
	Ports = simulated.Ports
)

// StartCluster calls simulated.StartCluster.
func StartCluster(opts ClusterOptions) (*Cluster, error) { return simulated.StartCluster(opts) }

// StartHost calls simulated.StartHost.
func StartHost(opts HostOptions) (*Host, error) { return simulated.StartHost(opts) }
