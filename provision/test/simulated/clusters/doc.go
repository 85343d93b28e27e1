// Package clusters has only tests. They run the operations of package provision on simulated hosts.
package clusters
