package etcdapi

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/api/slowperiod"
	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/network/rpcserver"
)

// A request is large from this size of itself or its response, or this number of keys.
const largeBytes, largeKeys = 512 << 10, 1000

// slowRequests reports requests that take longer than expected, with the names of
// their keys, but no values, which may be secret.
type slowRequests struct {
	expected time.Duration
	periods  *slowperiod.Recorder // may be nil
	logger   *slog.Logger
	client   func(context.Context) string
}

func (a *api) slowRequests(c Config) *slowRequests {
	return &slowRequests{expected: c.SlowRequest, periods: c.SlowPeriods, logger: c.Logger, client: a.clientName}
}

func (s *slowRequests) watch(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	began := time.Now()
	response, err := handle(ctx, request)
	took := time.Since(began)
	if took <= s.expected {
		return response, err
	}
	size := 0
	if message, ok := request.(proto.Message); ok {
		size = proto.Size(message)
	}
	fields := append([]any{"method", info.FullMethod, "took", took, "expected", s.expected}, keyFields(request)...)
	if client := s.client(ctx); client != "" {
		fields = append(fields, "client", client)
	}
	fields = append(fields, "bytes", size, "from", caller(ctx), "code", status.Code(err).String())
	s.logger.Debug("slow request", fields...)
	if s.periods != nil && shouldBeQuick(info.FullMethod) {
		s.periods.Note(slowperiod.Request{Began: began, Large: size >= largeBytes || isLarge(response), Fields: fields})
	}
	return response, err
}

// shouldBeQuick excludes the methods that take long on a healthy member: locks, elections,
// passwords and maintenance.
func shouldBeQuick(method string) bool {
	return strings.HasPrefix(method, "/etcdserverpb.KV/") && method != pb.KV_Compact_FullMethodName || strings.HasPrefix(method, "/etcdserverpb.Lease/")
}

func isLarge(response any) bool {
	switch r := response.(type) {
	case *budget.Response:
		return isLarge(r.Message)
	case *pb.CompactionResponse: // a relayed response
		return proto.Size(r) >= largeBytes
	case *rpcserver.Encoded:
		return r != nil && r.Size() >= largeBytes
	case *pb.RangeResponse:
		return len(r.GetKvs()) >= largeKeys || proto.Size(r) >= largeBytes
	case *pb.DeleteRangeResponse:
		return r.GetDeleted() >= largeKeys
	case *pb.TxnResponse:
		return len(r.GetResponses()) >= largeKeys || slices.ContainsFunc(r.GetResponses(), func(op *pb.ResponseOp) bool {
			return isLarge(op.GetResponseRange()) || isLarge(op.GetResponseDeleteRange()) || isLarge(op.GetResponseTxn())
		})
	}
	return false
}

// keyFields returns the log fields for the key range of a request. For a transaction that is the
// first range, with the number of all.
func keyFields(request any) (fields []any) {
	ranges := rangesOf(request)
	if len(ranges) == 0 {
		return nil
	}
	fields = []any{"key", loggedKey(ranges[0].GetKey())}
	if r, ok := ranges[0].(interface{ GetRangeEnd() []byte }); ok && len(r.GetRangeEnd()) > 0 {
		fields = append(fields, "range-end", loggedKey(r.GetRangeEnd()))
	}
	if len(ranges) > 1 {
		fields = append(fields, "operations", len(ranges))
	}
	return fields
}

type keyed interface{ GetKey() []byte }

// rangesOf returns the parts of a request that name keys: the operations of a transaction, or its
// comparisons if it has none.
func rangesOf(request any) (ranges []keyed) {
	switch r := request.(type) {
	case *pb.TxnRequest:
		for _, op := range slices.Concat(r.GetSuccess(), r.GetFailure()) {
			for _, part := range []proto.Message{op.GetRequestRange(), op.GetRequestPut(), op.GetRequestDeleteRange(), op.GetRequestTxn()} {
				if part.ProtoReflect().IsValid() {
					ranges = append(ranges, rangesOf(part)...)
				}
			}
		}
		if len(ranges) == 0 && len(r.GetCompare()) > 0 {
			return []keyed{r.GetCompare()[0]}
		}
	case keyed:
		return []keyed{r}
	}
	return ranges
}

// loggedKeyBytes bounds a key in the log: a key can be as large as a request.
const loggedKeyBytes = 512

// loggedKey escapes what is not printable, because a JSON log would replace invalid UTF-8.
func loggedKey(key []byte) string {
	quoted := strconv.Quote(string(key[:min(len(key), loggedKeyBytes)]))
	if quoted = quoted[1 : len(quoted)-1]; len(key) > loggedKeyBytes {
		return quoted + "..."
	}
	return quoted
}

// clientName returns the user of a request, or else the common name of its certificate; empty if
// it has neither. The certificate of the gateway is that of the server.
func (a *api) clientName(ctx context.Context) string {
	hurried, cancel := context.WithTimeout(ctx, time.Millisecond) // a member waits for a token that it does not know
	defer cancel()
	if who, err := a.identity(hurried); err == nil && who.User != "" {
		return who.User
	}
	if len(metadata.ValueFromIncomingContext(ctx, gatewayHeader)) > 0 {
		return "JSON gateway"
	}
	name, _ := certifiedName(ctx)
	return name
}

// caller is the address that a request comes from.
func caller(ctx context.Context) string {
	from, ok := peer.FromContext(ctx)
	if !ok || from.Addr == nil {
		return "unknown"
	}
	return from.Addr.String()
}
