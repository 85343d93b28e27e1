//go:build !linux

package etcdsnap

import "go.etcd.io/bbolt"

// readAhead matters only on hosts, which run Linux.
func readAhead(*bbolt.Tx) {}
