package inprocess

import (
	"context"
	"errors"
	"os"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/internal/backup/etcdsnap"
	"muster/kvserver/internal/store/machine"
)

// ReadSnapshot answers a request as a member would that was restored from a file. It needs space beside the file.
func ReadSnapshot(ctx context.Context, file string, request *pb.RangeRequest) (_ *pb.RangeResponse, err error) {
	built, dir := file+".built", file+".kv"
	defer func() { err = errors.Join(err, os.RemoveAll(built), os.RemoveAll(dir)) }()
	snapshot, err := etcdsnap.Open(ctx, file)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(snapshot.Restore(ctx, built, machine.Options{}), snapshot.Close()); err != nil {
		return nil, err
	}
	m, err := machine.Open(dir, machine.Options{})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	if err := m.Install(built); err != nil {
		return nil, err
	}
	return m.Range(ctx, request)
}
