// Package relaypb has the messages of a slow member that etcd's API lacks.
package relaypb

//go:generate protoc --go_out=. --go_opt=paths=source_relative muster_relay.proto
