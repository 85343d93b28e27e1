package wide

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"

	"muster/kvserver/test/benchmark/kubeload"
)

var anySize = grpc.MaxCallRecvMsgSize(math.MaxInt32)

var (
	rangeKeys  = method{pb.KV_Range_FullMethodName, "kv/range"}
	putKey     = method{pb.KV_Put_FullMethodName, "kv/put"}
	deleteKeys = method{pb.KV_DeleteRange_FullMethodName, "kv/deleterange"}
	transact   = method{pb.KV_Txn_FullMethodName, "kv/txn"}
)

// prefix is some keys with values of one size.
type prefix struct {
	title, name string
	keys, bytes int
}

var (
	small   = prefix{"100 keys of 256 bytes", "small/", 100, 256}
	large   = prefix{"10,000 keys of 8 KB", "large/", 10_000, 8000}
	removed = prefix{"after 50,000 keys came and went", "removed/", 50_000, 64}
)

func (p prefix) key(i int) string { return fmt.Sprintf("%s%08x", p.name, uint32(i)*0x9e3779b1) }

func (p prefix) bounds() (key, end []byte) {
	return []byte(p.name), []byte(clientv3.GetPrefixRangeEnd(p.name))
}

func value(size int) []byte { return kubeload.AppendValue(make([]byte, 0, 2*size), size) }

const perTxn = 100

func (s *Suite) change(p prefix, op func(key string) clientv3.Op) error {
	return each(p.keys/perTxn, func(batch int) error {
		var ops []clientv3.Op
		for i := range perTxn {
			ops = append(ops, op(p.key(batch*perTxn+i)))
		}
		return errorOf(s.Client.Txn(s.ctx).Then(ops...).Commit())
	})
}

func (s *Suite) fill(p prefix) error {
	return s.change(p, func(key string) clientv3.Op { return clientv3.OpPut(key, string(value(p.bytes))) })
}

func (s *Suite) deleteAll(p prefix) error {
	return errorOf(s.Client.Delete(s.ctx, p.name, clientv3.WithPrefix()))
}

// compact writes first, so that the last deletions are below the compacted revision.
func (s *Suite) compact() error {
	put, err := s.Client.Put(s.ctx, "compacted", "")
	if err != nil {
		return err
	}
	return errorOf(s.Client.Compact(s.ctx, put.Header.Revision, clientv3.WithCompactPhysical()))
}

func (s *Suite) keys() {
	s.do(func() error { return s.fill(removed) })
	s.do(func() error { return s.change(removed, func(key string) clientv3.Op { return clientv3.OpDelete(key) }) })
	s.do(s.compact)
	key, end := removed.bounds()
	s.measureFirst(removed.title, "lists", func() error { return s.viaGRPC(rangeKeys, &pb.RangeRequest{Key: key, RangeEnd: end}, nil) })
	for _, p := range []prefix{removed, small, large} {
		if p != removed {
			s.do(func() error { return s.fill(p) })
		}
		s.reads(p)
		s.locks(p)
		s.maintenance(p.title)
	}
	empty := &pb.DeleteRangeRequest{Key: key, RangeEnd: end}
	s.single(removed.title+": delete the prefix", deleteKeys, empty)
	for _, size := range []int{256, 100_000} {
		s.writes(size)
	}
	s.manyVersions()
	for _, p := range []prefix{small, large} {
		s.measureAfter(p.title+": delete them", func() error { return s.fill(p) }, func() error { return s.deleteAll(p) })
	}
	for _, p := range []prefix{small, {"50,000 keys", "compacted/", 50_000, 256}} {
		deleted := func() error { return cmp.Or(s.compact(), s.fill(p), s.deleteAll(p)) }
		s.measureAfter(p.title+": compact their deletion", deleted, s.compact)
	}
}

func (s *Suite) reads(p prefix) {
	var now pb.RangeResponse
	s.do(func() error { return s.viaGRPC(rangeKeys, &pb.RangeRequest{Key: []byte("none")}, &now) })
	revision := now.GetHeader().GetRevision()
	key, end := p.bounds()
	const descend = pb.RangeRequest_DESCEND
	for _, read := range []struct {
		name    string
		request *pb.RangeRequest
	}{
		{"list 500", &pb.RangeRequest{Limit: 500}},
		{"list 500 at an earlier revision", &pb.RangeRequest{Limit: 500, Revision: revision}},
		{"list 1", &pb.RangeRequest{Limit: 1}},
		{"count", &pb.RangeRequest{CountOnly: true}},
		{"list the keys", &pb.RangeRequest{KeysOnly: true}},
		{"the last key", &pb.RangeRequest{Limit: 1, SortOrder: descend}},
		{"the last created", &pb.RangeRequest{Limit: 1, SortOrder: descend, SortTarget: pb.RangeRequest_CREATE}},
		{"the largest value", &pb.RangeRequest{Limit: 1, SortOrder: descend, SortTarget: pb.RangeRequest_VALUE}},
		{"filter by revision", &pb.RangeRequest{MinModRevision: revision}},
	} {
		read.request.Key, read.request.RangeEnd = key, end
		s.read(p.title+": "+read.name, read.request)
	}
	s.read(p.title+": get", &pb.RangeRequest{Key: []byte(p.key(0))})
	for _, target := range []pb.Compare_CompareTarget{pb.Compare_VERSION, pb.Compare_VALUE} {
		compare := &pb.Compare{Key: key, RangeEnd: end, Target: target, Result: pb.Compare_GREATER}
		s.single(fmt.Sprintf("%s: compare each %v", p.title, target), transact, &pb.TxnRequest{Compare: []*pb.Compare{compare}})
	}
	s.measure(p.title+": list as a stream", func() error {
		stream, err := pb.NewKVClient(s.Client.ActiveConnection()).RangeStream(s.ctx, &pb.RangeRequest{Key: key, RangeEnd: end}, anySize)
		return drain(stream, err)
	})
}

func drain[T any](stream grpc.ServerStreamingClient[T], err error) error {
	for err == nil {
		_, err = stream.Recv()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// read measures a range alone, in a transaction, and in one that goes through the log.
func (s *Suite) read(name string, r *pb.RangeRequest) {
	s.single(name, rangeKeys, r)
	read := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
	write := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("written")}}}
	s.measure(name+", in a transaction", func() error { return s.viaGRPC(transact, &pb.TxnRequest{Success: []*pb.RequestOp{read}}, nil) })
	s.measure(name+", beside a put", func() error { return s.viaGRPC(transact, &pb.TxnRequest{Success: []*pb.RequestOp{write, read}}, nil) })
}

func (s *Suite) writes(size int) {
	title, put := fmt.Sprintf("a value of %d bytes: ", size), &pb.PutRequest{Key: []byte("written"), Value: value(size)}
	s.single(title+"put", putKey, put)
	s.single(title+"put with the previous value", putKey, &pb.PutRequest{Key: put.Key, Value: put.Value, PrevKv: true})
	s.single(title+"compare and put", transact, &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: put.Key, Target: pb.Compare_MOD, Result: pb.Compare_GREATER}},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put}}},
	})
	s.both(title+"put and delete", func(via call) error {
		return cmp.Or(via(putKey, put, nil), via(deleteKeys, &pb.DeleteRangeRequest{Key: put.Key, PrevKv: true}, nil))
	})
}

func (s *Suite) manyVersions() {
	const key = "rewritten"
	s.do(func() error { return each(30_000, func(int) error { return errorOf(s.Client.Put(s.ctx, key, "v")) }) })
	s.read("a key with 30,000 versions: get", &pb.RangeRequest{Key: []byte(key)})
	s.do(func() error { return cmp.Or(errorOf(s.Client.Delete(s.ctx, key)), s.compact()) })
	const title = "a deleted key that had 30,000 versions"
	get, list := &pb.RangeRequest{Key: []byte(key)}, &pb.RangeRequest{Key: []byte(key), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(key))}
	s.measureFirst(title, "gets", func() error { return s.viaGRPC(rangeKeys, get, nil) })
	s.measureFirst(title, "lists of its prefix", func() error { return s.viaGRPC(rangeKeys, list, nil) })
	s.read(title+": get", get)
}

// locks uses the prefix as the name of a lock, if it has no keys.
func (s *Suite) locks(p prefix) {
	name, title := "removed", p.title
	switch p {
	case small:
		name, title = "unused", "an unused name"
	case large:
		return
	}
	var session *concurrency.Session
	s.do(func() (err error) { session, err = concurrency.NewSession(s.Client); return err })
	s.measure(title+": a lock of etcd's client", func() error {
		lock := concurrency.NewMutex(session, name)
		return cmp.Or(lock.Lock(s.ctx), lock.Unlock(s.ctx))
	})
	s.both(title+": lock and unlock", func(via call) error {
		var held v3lockpb.LockResponse
		err := via(method{"/v3lockpb.Lock/Lock", "lock/lock"}, &v3lockpb.LockRequest{Name: []byte(name), Lease: int64(session.Lease())}, &held)
		return cmp.Or(err, via(method{"/v3lockpb.Lock/Unlock", "lock/unlock"}, &v3lockpb.UnlockRequest{Key: held.Key}, nil))
	})
	s.both(title+": campaign, proclaim, ask and resign", func(via call) error {
		const service = "/v3electionpb.Election/"
		var won v3electionpb.CampaignResponse
		campaign := &v3electionpb.CampaignRequest{Name: []byte(name), Lease: int64(session.Lease())}
		err := via(method{service + "Campaign", "election/campaign"}, campaign, &won)
		return cmp.Or(err,
			via(method{service + "Proclaim", "election/proclaim"}, &v3electionpb.ProclaimRequest{Leader: won.Leader}, nil),
			via(method{service + "Leader", "election/leader"}, &v3electionpb.LeaderRequest{Name: []byte(name)}, nil),
			via(method{service + "Resign", "election/resign"}, &v3electionpb.ResignRequest{Leader: won.Leader}, nil))
	})
	s.do(func() error { return session.Close() })
}
