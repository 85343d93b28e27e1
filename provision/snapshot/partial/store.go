package partial

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/provision/base/clock"
	"muster/provision/hint"
)

const (
	callTimeout = 30 * time.Second
	// Every member is tried this often, which outlasts an election.
	rounds     = 4
	roundPause = time.Second
)

// Store is a running cluster. A request goes to the next member when one fails.
type Store struct {
	hosts   []string
	members map[string]pb.KVClient
	// current is the index of the host that has answered last.
	current atomic.Int64
	// cluster is the ID in the last response.
	cluster atomic.Uint64
	// largePut keeps two transactions from writing their shared owner without a comparison.
	largePut sync.Mutex
}

func (s *Store) clusterID() string { return strconv.FormatUint(s.cluster.Load(), 16) }

// NewStore returns the store behind the clients of some members, by the name of their host.
func NewStore(clients map[string]*clientv3.Client) *Store {
	s := &Store{hosts: slices.Sorted(maps.Keys(clients)), members: map[string]pb.KVClient{}}
	for host, client := range clients {
		// etcd's client refuses values above 2 MiB, which a cluster may allow.
		s.members[host] = pb.NewKVClient(client.ActiveConnection())
	}
	return s
}

// txn sends a transaction, which must be safe to repeat.
func (s *Store) txn(ctx context.Context, request *pb.TxnRequest) ([]*pb.ResponseOp, error) {
	for try, at := 1, int(s.current.Load()); ; try, at = try+1, (at+1)%len(s.hosts) {
		host := s.hosts[at]
		call, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), callTimeout)
		response, err := s.members[host].Txn(call, request, grpc.MaxCallRecvMsgSize(math.MaxInt32))
		cancel()
		switch {
		case err == nil:
			s.current.Store(int64(at))
			s.cluster.Store(response.Header.ClusterId)
			return response.Responses, nil
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case !passes(err) || try == rounds*len(s.hosts):
			return nil, explain(host, err)
		}
		if try%len(s.hosts) == 0 {
			if err := clock.Pause(ctx, roundPause); err != nil {
				return nil, err
			}
		}
	}
}

// passes reports whether another member, or the same one later, may succeed.
func passes(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded || errors.Is(rpctypes.Error(err), rpctypes.ErrTooManyRequests)
}

var errTooLarge = errors.New("the request is too large")

func explain(host string, cause error) error {
	err := fmt.Errorf("%s: %w", host, rpctypes.Error(cause))
	switch {
	case errors.Is(err, rpctypes.ErrNoSpace):
		return hint.Add(err, "the quota is full: run muster status for the way to free space, then run the same command again")
	case errors.Is(err, rpctypes.ErrPermissionDenied), errors.Is(err, rpctypes.ErrUserEmpty):
		return hint.Add(err, "authentication is on: give the role root to muster's user kube-etcd-healthcheck-client, then run the same command again")
	case errors.Is(err, rpctypes.ErrRequestTooLarge), errors.Is(err, rpctypes.ErrTooManyOps), !passes(cause) && status.Code(cause) == codes.ResourceExhausted:
		return hint.Add(fmt.Errorf("%w: %w", errTooLarge, err), "raise max-request-bytes or max-txn-ops in server.flags, run muster apply, then run the same command again")
	}
	return hint.Add(err, "run muster status; when the cluster works, run the same command again")
}

// send is txn that halves a transaction until the cluster accepts its size. After an error it
// returns the responses to the first operations.
func (s *Store) send(ctx context.Context, ops []*pb.RequestOp) ([]*pb.ResponseOp, error) {
	responses, err := s.txn(ctx, &pb.TxnRequest{Success: ops})
	if !errors.Is(err, errTooLarge) || len(ops) == 1 {
		return responses, err
	}
	if responses, err = s.send(ctx, ops[:len(ops)/2]); err != nil {
		return responses, err
	}
	rest, err := s.send(ctx, ops[len(ops)/2:])
	return append(responses, rest...), err
}

func rangeOp(r *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}

// get returns those of the keys that exist.
func (s *Store) get(ctx context.Context, keys []string) (found []*mvccpb.KeyValue, err error) {
	for chunk := range slices.Chunk(keys, batchKeys) {
		var ops []*pb.RequestOp
		for _, key := range chunk {
			ops = append(ops, rangeOp(&pb.RangeRequest{Key: []byte(key)}))
		}
		responses, err := s.send(ctx, ops)
		if err != nil {
			return nil, fmt.Errorf("read the cluster: %w", err)
		}
		for _, r := range responses {
			found = append(found, r.GetResponseRange().GetKvs()...)
		}
	}
	return found, nil
}

// each calls do with the keys that have a prefix, until do returns false. The pages grow, because
// the first key often answers the question.
func (s *Store) each(ctx context.Context, prefix string, do func(*mvccpb.KeyValue) bool) error {
	const largestPage = 256
	for from, page := prefix, int64(1); ; page = min(4*page, largestPage) {
		responses, err := s.send(ctx, []*pb.RequestOp{rangeOp(&pb.RangeRequest{Key: []byte(from), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(prefix)), Limit: page})})
		if err != nil {
			return fmt.Errorf("read the cluster: %w", err)
		}
		r := responses[0].GetResponseRange()
		for _, kv := range r.GetKvs() {
			if from = string(kv.Key) + "\x00"; !do(kv) {
				return nil
			}
		}
		if !r.GetMore() {
			return nil
		}
	}
}
