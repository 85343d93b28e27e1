package etcdapi

import (
	"bytes"
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/kvserver/internal/store/machine/auth"
)

// checkGrowth refuses a put that would let a limited resource grow. The put is made only if all
// conditions hold.
func (a *api) checkGrowth(ctx context.Context, put *pb.PutRequest, conditions []*pb.Compare) error {
	if a.growth == nil || len(put.GetKey()) == 0 || !a.growth.Covers(put.GetKey()) {
		return nil
	}
	if err := a.awaitRead(ctx, false); err != nil {
		return err
	}
	var found *pb.RangeResponse
	err := a.permittedRead(ctx, func(rights auth.Rights) error { return mayPut(rights, put.GetKey()) }, func() (err error) {
		found, err = a.store.Range(ctx, &pb.RangeRequest{Key: put.GetKey()})
		return err
	})
	if err != nil {
		return err
	}
	var current *mvccpb.KeyValue
	if len(found.GetKvs()) > 0 {
		current = found.GetKvs()[0]
	}
	// A client with an outdated version must get its conflict, so that it tries again.
	if slices.ContainsFunc(conditions, func(c *pb.Compare) bool {
		return c.GetTarget() == pb.Compare_MOD && c.GetResult() == pb.Compare_EQUAL && bytes.Equal(c.GetKey(), put.GetKey()) &&
			len(c.GetRangeEnd()) == 0 && c.GetModRevision() != current.GetModRevision()
	}) {
		return nil
	}
	value := put.GetValue()
	if put.GetIgnoreValue() {
		value = current.GetValue()
	}
	if err := a.growth.Admit(put.GetKey(), value, current); err != nil {
		return status.Error(codes.ResourceExhausted, err.Error())
	}
	return nil
}

// checkTxnGrowth is checkGrowth for the puts of both branches. r may be nil.
func (a *api) checkTxnGrowth(ctx context.Context, r *pb.TxnRequest) error {
	conditions := r.GetCompare()
	for _, branch := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range branch {
			if err := a.checkGrowth(ctx, op.GetRequestPut(), conditions); err != nil {
				return err
			}
			if err := a.checkTxnGrowth(ctx, op.GetRequestTxn()); err != nil {
				return err
			}
		}
		conditions = nil
	}
	return nil
}
