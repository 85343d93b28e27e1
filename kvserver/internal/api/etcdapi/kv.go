package etcdapi

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/network/rpcserver"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/machine/auth"
)

type kvService struct {
	pb.UnimplementedKVServer
	*api
	// inProcess is set for the calls of locks and elections, which pass no interceptor.
	inProcess bool
	// chunks is set only for the streams of rpcserver, which take encoded messages.
	chunks chunkEncoder
	// responses is the budget for the chunks of streams; nil for none.
	responses *budget.Budget
}

var _ pb.KVServer = (*kvService)(nil)

// Range implements etcdserverpb.KVServer.
func (s *kvService) Range(ctx context.Context, r *pb.RangeRequest) (response *pb.RangeResponse, err error) {
	err = s.read(ctx, r, func() (err error) {
		response, err = s.store.Range(ctx, r)
		return err
	})
	if err != nil {
		return nil, wireError(err)
	}
	s.stamp(response.GetHeader())
	return response, nil
}

// encodedRange is Range with an encoded response. Its keys are sent as they are stored.
func (s *kvService) encodedRange(ctx context.Context, r *pb.RangeRequest) (any, error) {
	var response *pb.RangeResponse
	encoded := rpcserver.NewEncoded()
	err := s.read(ctx, r, func() (err error) {
		response, err = s.store.EncodedRange(ctx, r, encoded)
		return err
	})
	if err != nil {
		encoded.Reset()
		return nil, wireError(err)
	}
	s.stamp(response.GetHeader())
	if err := encoded.Merge(response); err != nil {
		return nil, wireError(err)
	}
	return encoded, nil
}

// read calls fn when the client may read the range.
func (s *kvService) read(ctx context.Context, r *pb.RangeRequest, fn func() error) error {
	if err := machine.CheckRange(r); err != nil {
		return err
	}
	if err := s.awaitRelayableRead(ctx, r.GetSerializable()); err != nil {
		return err
	}
	return s.permittedRead(ctx, func(rights auth.Rights) error {
		return rights.Read(r.GetKey(), r.GetRangeEnd())
	}, fn)
}

// Put implements etcdserverpb.KVServer.
func (s *kvService) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	if err := s.checkGrowth(ctx, r, nil); err != nil {
		return nil, wireError(err)
	}
	if err := s.checkSpace(ctx, putCost(r)); err != nil {
		return nil, wireError(err)
	}
	if err := machine.CheckPut(r); err != nil {
		return nil, wireError(err)
	}
	return write[*pb.PutResponse](ctx, s.api, &pb.InternalRaftRequest{Put: r})
}

// DeleteRange implements etcdserverpb.KVServer.
func (s *kvService) DeleteRange(ctx context.Context, r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	if err := machine.CheckDeleteRange(r); err != nil {
		return nil, wireError(err)
	}
	return write[*pb.DeleteRangeResponse](ctx, s.api, &pb.InternalRaftRequest{DeleteRange: r})
}

// Txn implements etcdserverpb.KVServer. A transaction that cannot write does
// not go through the log.
func (s *kvService) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	if err := s.checkTxnGrowth(ctx, r); err != nil {
		return nil, wireError(err)
	}
	if !s.exemptFromQuota(r) {
		if err := s.checkSpace(ctx, txnCost(r)); err != nil {
			return nil, wireError(err)
		}
	}
	if err := machine.CheckTxn(r, s.limits.MaxTxnOps); err != nil {
		return nil, wireError(err)
	}
	if !machine.TxnIsReadOnly(r) {
		work := workOf(r)
		if err := work.check(s.limits.MaxTxnOps); err != nil {
			return nil, err
		}
		s.load.SlowBulk(ctx, work.writes)
		return write[*pb.TxnResponse](ctx, s.api, &pb.InternalRaftRequest{Txn: r})
	}
	if err := s.awaitRelayableRead(ctx, machine.TxnIsSerializable(r)); err != nil {
		return nil, wireError(err)
	}
	isCorrupt := func(a *pb.AlarmMember) bool { return a.GetAlarm() == pb.AlarmType_CORRUPT }
	if isNested(r) && slices.ContainsFunc(s.store.Alarms(), isCorrupt) { // etcd takes it for a write
		return nil, wireError(machine.ErrCorrupt)
	}
	var response *pb.TxnResponse
	err := s.permittedRead(ctx, func(rights auth.Rights) error {
		return rights.Txn(r, nil) // there is no put
	}, func() (err error) {
		response, err = s.store.ReadTxn(ctx, r)
		return err
	})
	if err != nil {
		return nil, wireError(err)
	}
	s.stamp(response.GetHeader())
	return response, nil
}

func isNested(r *pb.TxnRequest) bool {
	isTxn := func(op *pb.RequestOp) bool { return op.GetRequestTxn() != nil }
	return slices.ContainsFunc(r.GetSuccess(), isTxn) || slices.ContainsFunc(r.GetFailure(), isTxn)
}

// Compact implements etcdserverpb.KVServer. With physical set it answers once
// this member has removed the history.
func (s *kvService) Compact(ctx context.Context, r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	response, err := write[*pb.CompactionResponse](ctx, s.api, &pb.InternalRaftRequest{Compaction: r})
	if err != nil || !r.GetPhysical() {
		return response, err
	}
	if err := s.removeCompacted(ctx); err != nil {
		return nil, wireError(err)
	}
	return response, nil
}

// removeCompacted removes, on this member, what compactions have made unreadable.
func (a *api) removeCompacted(ctx context.Context) error {
	defer a.load.Hurry()()
	return a.store.Space().Scrub(ctx)
}

// headed is a response with a header.
type headed interface {
	proto.Message
	GetHeader() *pb.ResponseHeader
}

// write replicates a request.
func write[R headed](ctx context.Context, a *api, request *pb.InternalRaftRequest) (R, error) {
	var none R
	applied, err := a.propose(ctx, request)
	if err != nil {
		return none, wireError(err)
	}
	response := applied.(R)
	a.stamp(response.GetHeader())
	return response, nil
}
