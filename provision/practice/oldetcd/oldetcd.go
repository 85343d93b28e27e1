// Package oldetcd is the path that package simulated/oldetcd had in 0.1.0.
//
// Deprecated: use package simulated/oldetcd.
package oldetcd

import "muster/provision/simulated/oldetcd"

// Cluster is the one of package simulated/oldetcd.
type Cluster = oldetcd.Cluster
