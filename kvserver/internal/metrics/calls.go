package metrics

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// calls has the metrics about gRPC requests that etcd and most gRPC servers in Go have. The counters
// of a method are looked up once, not with every request.
type calls struct {
	started, handled, received, sent *prometheus.CounterVec
	seconds                          *prometheus.HistogramVec // nil unless the metrics are extensive

	methods sync.Map // by full name: *method
}

// method has the metrics of one method.
type method struct {
	started, received, sent prometheus.Counter
	handled                 [codes.Unauthenticated + 1]prometheus.Counter // by status code
	seconds                 prometheus.Observer
}

func newCalls(f factory, extensive bool) *calls {
	labels := []string{"grpc_type", "grpc_service", "grpc_method"}
	c := &calls{
		started:  f.counters("grpc_server_started_total", "Total number of RPCs started on the server.", labels...),
		handled:  f.counters("grpc_server_handled_total", "Total number of RPCs completed on the server, regardless of success or failure.", append(labels, "grpc_code")...),
		received: f.counters("grpc_server_msg_received_total", "Total number of RPC stream messages received on the server.", labels...),
		sent:     f.counters("grpc_server_msg_sent_total", "Total number of gRPC stream messages sent by the server.", labels...),
	}
	if extensive {
		c.seconds = f.histograms("grpc_server_handling_seconds", "Histogram of response latency (seconds) of gRPC that had been application-level handled by the server.", prometheus.DefBuckets, labels...)
	}
	return c
}

// know creates the metrics of every method of a server.
func (c *calls) know(server *grpc.Server) {
	for service, info := range server.GetServiceInfo() {
		for _, m := range info.Methods {
			c.method("/"+service+"/"+m.Name, kindOf(m.IsClientStream, m.IsServerStream))
		}
	}
}

func kindOf(clientStream, serverStream bool) string {
	switch {
	case clientStream && serverStream:
		return "bidi_stream"
	case clientStream:
		return "client_stream"
	case serverStream:
		return "server_stream"
	}
	return "unary"
}

func (c *calls) method(fullName, kind string) *method {
	if known, ok := c.methods.Load(fullName); ok {
		return known.(*method)
	}
	service, name, _ := strings.Cut(strings.TrimPrefix(fullName, "/"), "/")
	m := &method{
		started:  c.started.WithLabelValues(kind, service, name),
		received: c.received.WithLabelValues(kind, service, name),
		sent:     c.sent.WithLabelValues(kind, service, name),
	}
	for code := range m.handled {
		m.handled[code] = c.handled.WithLabelValues(kind, service, name, codes.Code(code).String())
	}
	if c.seconds != nil {
		m.seconds = c.seconds.WithLabelValues(kind, service, name)
	}
	known, _ := c.methods.LoadOrStore(fullName, m)
	return known.(*method)
}

func (m *method) ended(err error, began time.Time) {
	result, ok := status.FromError(err)
	if !ok {
		result = status.FromContextError(err)
	}
	code := result.Code()
	if int(code) >= len(m.handled) {
		code = codes.Unknown
	}
	m.handled[code].Inc()
	if m.seconds != nil {
		m.seconds.Observe(time.Since(began).Seconds())
	}
}

func (c *calls) unary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	m, began := c.method(info.FullMethod, "unary"), time.Now()
	m.started.Inc()
	m.received.Inc()
	response, err := handle(ctx, request)
	m.sent.Inc()
	m.ended(err, began)
	return response, err
}

func (c *calls) stream(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	m, began := c.method(info.FullMethod, kindOf(info.IsClientStream, info.IsServerStream)), time.Now()
	m.started.Inc()
	err := handle(service, countedStream{stream, m})
	m.ended(err, began)
	return err
}

// countedStream counts the messages of a stream.
type countedStream struct {
	grpc.ServerStream
	*method
}

// SendMsg implements grpc.ServerStream.
func (s countedStream) SendMsg(m any) error {
	defer s.sent.Inc()
	return s.ServerStream.SendMsg(m)
}

// RecvMsg implements grpc.ServerStream.
func (s countedStream) RecvMsg(m any) error {
	defer s.received.Inc()
	return s.ServerStream.RecvMsg(m)
}
