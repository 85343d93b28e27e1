// Package wide sends every method of the API to one member: through gRPC, JSON and version 2, at two sizes, after
// deletions, and inside transactions. It finds the requests that nobody has tuned.
package wide

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// Work is one row.
type Work struct {
	Name string
	Run  func() error
	// Prepare, unless nil, must precede each run. The server may do some of such work after its response.
	Prepare func() error
}

// Suite has the connections to a new member. After an error it sends nothing more.
type Suite struct {
	Client  *clientv3.Client
	HTTP    *http.Client
	URL     string
	Measure func(Work) error

	ctx context.Context
	err error
}

// Version3 measures gRPC and JSON.
func (s *Suite) Version3(ctx context.Context) error {
	s.ctx = ctx
	for _, part := range []func(){s.keys, s.leases, s.watches, s.members, s.users} {
		part()
	}
	return s.err
}

func (s *Suite) do(step func() error) {
	if s.err == nil {
		s.err = step()
	}
}

func (s *Suite) measure(name string, run func() error) { s.measureAfter(name, nil, run) }

func (s *Suite) measureAfter(name string, prepare, run func() error) {
	s.do(func() error {
		if err := s.Measure(Work{Name: name, Run: run, Prepare: prepare}); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	})
}

// measureFirst measures the first requests after a change, back to back. The other rows begin after a request and a
// pause, in which a server can tidy up at no cost.
func (s *Suite) measureFirst(title, requests string, run func() error) {
	const count = 200
	s.measureAfter(fmt.Sprintf("%s: the first %d %s", title, count, requests), func() error { return nil }, func() (err error) {
		for i := 0; i < count && err == nil; i++ {
			err = run()
		}
		return err
	})
}

// method is a unary method, by its names in gRPC and in JSON.
type method struct{ grpc, json string }

// A call fills the response unless that is nil.
type call func(m method, request, response proto.Message) error

func (s *Suite) viaGRPC(m method, request, response proto.Message) error {
	if response == nil {
		response = &emptypb.Empty{}
	}
	return s.Client.ActiveConnection().Invoke(s.ctx, m.grpc, request, response, anySize)
}

func (s *Suite) viaJSON(m method, request, response proto.Message) error {
	text, err := protojson.Marshal(request)
	if err != nil {
		return err
	}
	answer, err := s.fetch(http.MethodPost, "/v3/"+m.json, "application/json", text)
	if err != nil || response == nil {
		return err
	}
	return protojson.Unmarshal(answer, response)
}

func (s *Suite) open(verb, path, kind string, body []byte) (*http.Response, error) {
	request, err := http.NewRequestWithContext(s.ctx, verb, s.URL+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", kind)
	return s.HTTP.Do(request)
}

func (s *Suite) fetch(verb, path, kind string, body []byte) ([]byte, error) {
	response, err := s.open(verb, path, kind, body)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusBadRequest {
		err = cmp.Or(err, fmt.Errorf("%s: %s: %s", path, response.Status, text))
	}
	return text, err
}

// both measures some calls through gRPC and through JSON.
func (s *Suite) both(name string, run func(call) error) {
	s.measure(name, func() error { return run(s.viaGRPC) })
	s.measure(name+", JSON", func() error { return run(s.viaJSON) })
}

// single is both for one request.
func (s *Suite) single(name string, m method, request proto.Message) {
	s.both(name, func(via call) error { return via(m, request, nil) })
}

// each calls fn with the numbers below n, many at a time.
func each(n int, fn func(i int) error) error {
	var all errgroup.Group
	all.SetLimit(64)
	for i := range n {
		all.Go(func() error { return fn(i) })
	}
	return all.Wait()
}

func errorOf[T any](_ T, err error) error { return err }
