package connpool

import (
	"context"
	"slices"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"
)

// replaceMaintenance has a client ask for compressed snapshots on a slow link. etcd's own implementation
// would also open a further connection for each Status and HashKV.
func replaceMaintenance(client *clientv3.Client, slow func() bool) {
	plain := clientv3.RetryMaintenanceClient(client, client.ActiveConnection())
	client.Maintenance = clientv3.NewMaintenanceFromMaintenanceClient(compressing{plain, slow}, client)
}

type compressing struct {
	etcdserverpb.MaintenanceClient
	slow func() bool
}

// Snapshot uses that a gRPC server answers in the encoding of the request. Not every etcd knows gzip.
func (c compressing) Snapshot(ctx context.Context, r *etcdserverpb.SnapshotRequest, options ...grpc.CallOption) (etcdserverpb.Maintenance_SnapshotClient, error) {
	if c.slow() {
		compressed := grpc.UseCompressor(gzip.Name)
		if _, err := c.Status(ctx, &etcdserverpb.StatusRequest{}, compressed); err == nil {
			options = append(slices.Clip(options), compressed)
		}
	}
	return c.MaintenanceClient.Snapshot(ctx, r, options...)
}
