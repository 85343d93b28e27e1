// Package comparisonpb is how members compare what they store: see
// muster_comparison.proto.
package comparisonpb

//go:generate protoc --go_out=. --go_opt=paths=source_relative --go-grpc_out=. --go-grpc_opt=paths=source_relative muster_comparison.proto
