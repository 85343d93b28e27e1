package kubeload

import (
	"context"
	"errors"
	"fmt"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// largestList is more than a response can have.
const largestList = 1<<31 - 1

// ListPods reads all Pods with one call of Range or of RangeStream.
func (l *Load) ListPods(ctx context.Context, streamed bool) error {
	pods := l.resources[1]
	request := &pb.RangeRequest{Key: []byte(pods.prefix()), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(pods.prefix()))}
	list := listAtOnce
	if streamed {
		list = listStreamed
	}
	listed, err := list(ctx, pb.NewKVClient(l.client().ActiveConnection()), request)
	if err == nil && listed != pods.count {
		err = fmt.Errorf("a list has %d of %d Pods", listed, pods.count)
	}
	return err
}

func listAtOnce(ctx context.Context, kv pb.KVClient, request *pb.RangeRequest) (int, error) {
	response, err := kv.Range(ctx, request, grpc.MaxCallRecvMsgSize(largestList))
	return len(response.GetKvs()), err
}

func listStreamed(ctx context.Context, kv pb.KVClient, request *pb.RangeRequest) (listed int, err error) {
	stream, err := kv.RangeStream(ctx, request, grpc.MaxCallRecvMsgSize(largestList))
	for err == nil {
		var part *pb.RangeStreamResponse
		part, err = stream.Recv()
		listed += len(part.GetRangeResponse().GetKvs())
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return listed, err
}
