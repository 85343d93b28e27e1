// Package formats opens the data directories, snapshots and continuous backups of
// every release with the present code. They are below testdata, one folder for each,
// with what the musterd that wrote them said of them.
//
// When a format changes, the last musterd before the change leaves a folder:
//
//	go test ./kvserver/test/formats -run TestWrite -musterd PATH -format NAME
//
// The folder compressed-log was written with ETCD_COMPRESS_RAFT_LOG=true.
package formats
