package wide

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net/http"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// watchStream sends requests in the background, and waits for the responses.
type watchStream struct{ pb.Watch_WatchClient }

func (w watchStream) exchange(requests ...*pb.WatchRequest) error {
	sent := make(chan error, 1)
	go func() {
		var err error
		for _, request := range requests {
			err = cmp.Or(err, w.Send(request))
		}
		sent <- err
	}()
	return cmp.Or(w.receive(len(requests)), <-sent)
}

func (w watchStream) receive(responses int) (err error) {
	for i := 0; i < responses && err == nil; i++ {
		_, err = w.Recv()
	}
	return err
}

func create(r *pb.WatchCreateRequest) *pb.WatchRequest {
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}
}

func (s *Suite) watches() {
	for _, n := range []int{10, 10_000} {
		s.watchers(n)
	}
	s.measure("open a watch, JSON", func() error {
		response, err := s.open(http.MethodPost, "/v3/watch", "application/json", []byte(`{"create_request":{"key":"aw=="}}`))
		if err != nil {
			return err
		}
		return cmp.Or(errorOf(bufio.NewReader(response.Body).ReadString('\n')), response.Body.Close())
	})
}

func (s *Suite) watchers(n int) {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	title, w := fmt.Sprintf("%d watchers: ", n), watchStream{}
	var creations []*pb.WatchRequest
	for i := range n {
		creations = append(creations, create(&pb.WatchCreateRequest{Key: fmt.Append(nil, "watched/", i%(n/10))}))
	}
	s.do(func() (err error) {
		if w.Watch_WatchClient, err = pb.NewWatchClient(s.Client.ActiveConnection()).Watch(ctx); err != nil {
			return err
		}
		return w.exchange(creations...)
	})
	s.measure(title+"a put that ten of them see", func() error {
		return cmp.Or(s.viaGRPC(putKey, &pb.PutRequest{Key: []byte("watched/0"), Value: value(256)}, nil), w.receive(10))
	})
	s.measure(title+"request the progress", func() error {
		return w.exchange(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
	})
	s.measure(title+"create and cancel another", func() error {
		id := int64(n + 1)
		end := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}}
		return cmp.Or(w.exchange(create(&pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("b"), WatchId: id})), w.exchange(end))
	})
}
