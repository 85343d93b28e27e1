// Package formats opens the data directories, snapshots and continuous backups of
// every release with the present code. They are below testdata, one folder for each,
// with what the musterd that wrote them said of them.
//
// Each release leaves a folder that is named after its commit:
//
//	go test ./kvserver/test/formats -run TestWrite -musterd PATH -format NAME
//
// The folders with compressed-log in their names were written with ETCD_COMPRESS_RAFT_LOG=true.
package formats
