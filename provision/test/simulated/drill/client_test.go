//go:build linux

package drill

import (
	"context"
	"crypto/tls"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"muster/pki"
	"muster/provision/etcdclient"
)

// endpoint is a member. The client takes its certificates from the host, so it follows a new CA.
type endpoint struct{ address, pki string }

func (at endpoint) tls() (*tls.Config, error) {
	var files [3][]byte
	for i, name := range []string{"ca.crt", "healthcheck-client.crt", "healthcheck-client.key"} {
		var err error
		if files[i], err = os.ReadFile(filepath.Join(at.pki, name)); err != nil {
			return nil, err
		}
	}
	return etcdclient.TLS(files[0], pki.Pair{Cert: files[1], Key: files[2]})
}

// call connects for one purpose. Nothing is repeated, so a write is sent at most once.
func (at endpoint) call(do func(*grpc.ClientConn) error) error {
	config, err := at.tls()
	if err != nil {
		return err
	}
	conn, err := grpc.NewClient("passthrough:///"+at.address, grpc.WithTransportCredentials(credentials.NewTLS(config)), grpc.WithNoProxy())
	if err != nil {
		return err
	}
	defer conn.Close()
	return do(conn)
}

const requestTime = 3 * time.Second

func (at endpoint) kv(ctx context.Context, do func(context.Context, pb.KVClient) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	return at.call(func(conn *grpc.ClientConn) error { return do(ctx, pb.NewKVClient(conn)) })
}

func allKeys() *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte(keyPrefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(keyPrefix))}
}

// client writes unique values, watches every member, and tells the model what it sees.
type client struct {
	model        *model
	endpoints    []endpoint
	stopWatching func()
}

// use replaces the endpoints.
func (c *client) use(machines []*machine) {
	if c.stopWatching != nil {
		c.stopWatching()
	}
	c.endpoints = nil
	var watchers []func(context.Context)
	for _, m := range machines {
		at := m.endpoint()
		c.endpoints = append(c.endpoints, at)
		watchers = append(watchers, func(ctx context.Context) { c.watch(ctx, at) })
	}
	c.stopWatching = repeat(time.Second, watchers...)
}

// keepWriting writes to any member until stop is called.
func (c *client) keepWriting() (stop func()) {
	return repeat(200*time.Millisecond, func(ctx context.Context) { c.put(ctx, c.endpoints[rand.IntN(len(c.endpoints))]) })
}

// repeat runs each job again and again, with a pause, until stop is called.
func repeat(pause time.Duration, jobs ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, job := range jobs {
		running.Go(func() {
			for ctx.Err() == nil {
				job(ctx)
				select {
				case <-ctx.Done():
				case <-time.After(pause):
				}
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// put writes a new key, and reads all keys in the same revision.
func (c *client) put(ctx context.Context, at endpoint) (id int, acknowledged bool) {
	err := at.kv(ctx, func(ctx context.Context, kv pb.KVClient) error {
		var put pb.PutRequest
		id, put.Key, put.Value = c.model.begin()
		answer, err := kv.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{
			{Request: &pb.RequestOp_RequestPut{RequestPut: &put}},
			{Request: &pb.RequestOp_RequestRange{RequestRange: allKeys()}},
		}})
		if err == nil {
			c.model.acknowledge(id, c.model.see(answer.Responses[1].GetResponseRange().Kvs...))
		}
		return err
	})
	return id, err == nil
}

// read returns the state of a member. The read is linearizable.
func (c *client) read(at endpoint) (state set, err error) {
	err = at.kv(context.Background(), func(ctx context.Context, kv pb.KVClient) error {
		answer, err := kv.Range(ctx, allKeys())
		state = c.model.see(answer.GetKvs()...)
		return err
	})
	return state, err
}

// serving returns the machines whose members answer a read.
func (c *client) serving(machines []*machine) (serving []*machine) {
	failed := make([]error, len(machines))
	var reads sync.WaitGroup
	for i, m := range machines {
		reads.Go(func() { _, failed[i] = c.read(m.endpoint()) })
	}
	reads.Wait()
	for i, m := range machines {
		if failed[i] == nil {
			serving = append(serving, m)
		}
	}
	return serving
}

// watch follows a member from its oldest revision until the connection ends.
func (c *client) watch(ctx context.Context, at endpoint) {
	at.call(func(conn *grpc.ClientConn) error {
		stream, err := pb.NewWatchClient(conn).Watch(ctx)
		for from := int64(1); err == nil; {
			if from > 0 {
				request := &pb.WatchCreateRequest{Key: allKeys().Key, RangeEnd: allKeys().RangeEnd, StartRevision: from}
				stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}}) // Recv has the error
			}
			var answer *pb.WatchResponse
			answer, err = stream.Recv()
			for _, event := range answer.GetEvents() {
				if event.Type == mvccpb.PUT {
					c.model.see(event.Kv)
				}
			}
			from = answer.GetCompactRevision()
		}
		return err
	})
}
