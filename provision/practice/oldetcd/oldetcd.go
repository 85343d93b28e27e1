// Package oldetcd is the path that package simulated/oldetcd had in commit 537527d.
//
// Deprecated: use package simulated/oldetcd.
package oldetcd

import "muster/provision/simulated/oldetcd"

// Cluster is the one of package simulated/oldetcd.
type Cluster = oldetcd.Cluster
