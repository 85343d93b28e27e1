// Package transferpb is how members resume the transfer of a snapshot: see muster_transfer.proto.
package transferpb

//go:generate protoc --go_out=. --go_opt=paths=source_relative --go-grpc_out=. --go-grpc_opt=paths=source_relative muster_transfer.proto
