package metrics

import (
	"context"
	"maps"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // the codec that is wrapped
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// RPC is what the serving of clients counts.
type RPC struct {
	calls          *calls
	sent, received prometheus.Counter
	defragmenting  prometheus.Gauge
	promoted       prometheus.Counter
	notPromoted    *prometheus.CounterVec
	unaryBy        byVersion
	streamBy       byVersion
	// lastSnapshot is when a client last received a whole snapshot, or when the
	// member was started.
	lastSnapshot prometheus.Gauge
	// durations are of methods that take long.
	durations map[string]prometheus.Observer
}

// NewRPC makes the collectors and registers them; nil registers nowhere.
// Extensive adds histograms of how long calls take.
func NewRPC(registry prometheus.Registerer, extensive bool) *RPC {
	f := factory{promauto.With(registry)}
	longer := prometheus.ExponentialBuckets(0.01, 2, 15)
	m := &RPC{
		sent:          f.counter("etcd_network_client_grpc_sent_bytes_total", "Number of bytes sent to gRPC clients."),
		received:      f.counter("etcd_network_client_grpc_received_bytes_total", "Number of bytes received from gRPC clients."),
		defragmenting: f.gauge("etcd_disk_defrag_inflight", "1 while the database is being defragmented."),
		promoted:      f.counter("etcd_server_learner_promote_successes", "Number of learners promoted by this member."),
		notPromoted:   f.counters("etcd_server_learner_promote_failures", "Number of learners that this member could not promote.", "Reason"),
		durations: map[string]prometheus.Observer{
			pb.Maintenance_Defragment_FullMethodName: f.histogram("etcd_disk_backend_defrag_duration_seconds", "Duration of defragmentation.", prometheus.ExponentialBuckets(0.1, 2, 13)),
			pb.Maintenance_Snapshot_FullMethodName:   f.histogram("etcd_disk_backend_snapshot_duration_seconds", "Duration of sending a snapshot to a client.", prometheus.ExponentialBuckets(0.01, 2, 17)),
			pb.Maintenance_Hash_FullMethodName:       f.histogram("etcd_mvcc_hash_duration_seconds", "Duration of hashing the database.", longer),
			pb.Maintenance_HashKV_FullMethodName:     f.histogram("etcd_mvcc_hash_rev_duration_seconds", "Duration of hashing the keys up to a revision.", longer),
		},
	}
	m.lastSnapshot = f.gauge("muster_last_snapshot_timestamp_seconds", "Time at which a client last saved a snapshot through this member, or the start of the member.")
	m.lastSnapshot.SetToCurrentTime()
	versions := f.counters("etcd_server_client_requests_total", "Number of client requests by the API version that the client reports.", "type", "client_api_version")
	m.unaryBy.kind, m.unaryBy.calls = "unary", versions
	m.streamBy.kind, m.streamBy.calls = "stream", versions
	m.calls = newCalls(f, extensive)
	return m
}

// Options make a server count. They come before those that refuse calls, so
// that these are counted too.
func (m *RPC) Options() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(m.Unary()...),
		grpc.ChainStreamInterceptor(m.Streams()...),
		grpc.ForceServerCodecV2(m.Codec()),
	}
}

// Codec is the protobuf codec that counts the bytes of messages.
func (m *RPC) Codec() encoding.CodecV2 { return countingCodec{encoding.GetCodecV2("proto"), m} }

// Unary has the interceptors that count unary requests.
func (m *RPC) Unary() []grpc.UnaryServerInterceptor {
	return []grpc.UnaryServerInterceptor{m.calls.unary, m.unary}
}

// Streams has the interceptors that count streams.
func (m *RPC) Streams() []grpc.StreamServerInterceptor {
	return []grpc.StreamServerInterceptor{m.calls.stream, m.stream}
}

// Prepare makes it faster to count requests with the metadata of a context.
func (m *RPC) Prepare(ctx context.Context) context.Context {
	return m.streamBy.prepare(m.unaryBy.prepare(ctx))
}

// Sent counts the bytes of a message to a client, and Received those of one from a client.
func (m *RPC) Sent(bytes int) { m.sent.Add(float64(bytes)) }

// Received is described at Sent.
func (m *RPC) Received(bytes int) { m.received.Add(float64(bytes)) }

// Know makes every method of the server appear before it is called.
func (m *RPC) Know(server *grpc.Server) { m.calls.know(server) }

func (m *RPC) unary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	m.unaryBy.count(ctx)
	duration, timed := m.durations[info.FullMethod]
	switch {
	case timed:
	case info.FullMethod == pb.Cluster_MemberPromote_FullMethodName:
		response, err := handle(ctx, request)
		if err != nil {
			m.notPromoted.WithLabelValues(status.Convert(err).Message()).Inc()
		} else {
			m.promoted.Inc()
		}
		return response, err
	default:
		return handle(ctx, request)
	}
	if info.FullMethod == pb.Maintenance_Defragment_FullMethodName {
		m.defragmenting.Inc()
		defer m.defragmenting.Dec()
	}
	began := time.Now()
	response, err := handle(ctx, request)
	if err == nil {
		duration.Observe(time.Since(began).Seconds())
	}
	return response, err
}

func (m *RPC) stream(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	m.streamBy.count(stream.Context())
	began := time.Now()
	err := handle(service, stream)
	if duration, timed := m.durations[info.FullMethod]; timed && err == nil {
		duration.Observe(time.Since(began).Seconds())
	}
	if info.FullMethod == pb.Maintenance_Snapshot_FullMethodName && err == nil {
		m.lastSnapshot.SetToCurrentTime()
	}
	return err
}

// byVersion counts calls of one kind by the version that etcd's clients tell.
// What is not a version counts as unknown: clients must not be able to make up
// series.
type byVersion struct {
	kind  string
	calls *prometheus.CounterVec
	known atomic.Pointer[map[string]prometheus.Counter] // replaced as a whole
}

func (b *byVersion) count(ctx context.Context) {
	if counter, ok := ctx.Value(b).(prometheus.Counter); ok {
		counter.Inc()
		return
	}
	b.counter(ctx).Inc()
}

// prepare keeps the counter for all requests with the same metadata.
func (b *byVersion) prepare(ctx context.Context) context.Context {
	return context.WithValue(ctx, b, b.counter(ctx))
}

func (b *byVersion) counter(ctx context.Context) prometheus.Counter {
	version := ""
	if told := metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataClientAPIVersionKey); len(told) == 1 {
		version = told[0]
	}
	if known := b.known.Load(); known != nil {
		if counter, ok := (*known)[version]; ok {
			return counter
		}
	}
	if !versionShape.MatchString(version) {
		return b.calls.WithLabelValues(b.kind, "unknown")
	}
	counter := b.calls.WithLabelValues(b.kind, version)
	next := map[string]prometheus.Counter{version: counter}
	if known := b.known.Load(); known != nil {
		maps.Copy(next, *known)
	}
	b.known.Store(&next) // one that is lost to another is found again
	return counter
}

var versionShape = regexp.MustCompile(`^3\.[0-9]{1,2}(\.[0-9]{1,2})?$`)

// countingCodec counts messages as they are on the wire, without framing.
type countingCodec struct {
	encoding.CodecV2
	*RPC
}

// Marshal implements encoding.CodecV2.
func (c countingCodec) Marshal(message any) (mem.BufferSlice, error) {
	data, err := c.CodecV2.Marshal(message)
	c.sent.Add(float64(data.Len()))
	return data, err
}

// Unmarshal implements encoding.CodecV2.
func (c countingCodec) Unmarshal(data mem.BufferSlice, message any) error {
	c.received.Add(float64(data.Len()))
	return c.CodecV2.Unmarshal(data, message)
}
