// Package load is the clients that work with a cluster while it fails.
package load

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"

	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/history"
)

const (
	clients = 8
	// inFlight is how many requests a client has under way.
	inFlight = 8
	// groups of keys that are read and overwritten; see history.GroupSize.
	groups         = 8
	requestTimeout = time.Second
	// One of readBackEvery writes is read at once from another member.
	readBackEvery = 3
	// failurePause keeps a client from asking a member that is down all the time.
	failurePause = 5 * time.Millisecond
	// simulatedPause is the longest one between two requests of a worker in a simulation.
	simulatedPause = 1200 * time.Millisecond
)

// Load is all clients of one episode.
type Load struct {
	history *history.History
	cluster *cluster.Cluster
	seed    uint64
	violate func(check, format string, args ...any)
	// reached is the highest revision that some watcher of everything has seen.
	reached atomic.Int64

	ctx      context.Context // of the requests
	cancel   context.CancelFunc
	working  sync.WaitGroup
	patient  sync.WaitGroup
	watching sync.WaitGroup
	watches  context.Context // of the watches
	abandon  context.CancelFunc
	finish   chan struct{} // closed when the watchers are to come to an end
	last     int64         // which they have to have seen then; set before finish is closed
}

// Start puts the clients to work. All their choices follow from the seed.
func Start(c *cluster.Cluster, h *history.History, seed uint64, violate func(check, format string, args ...any)) *Load {
	l := &Load{history: h, cluster: c, seed: seed, violate: violate, finish: make(chan struct{})}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.watches, l.abandon = context.WithCancel(context.Background())
	l.reached.Store(h.First)
	for id := range watchers {
		l.watching.Go(func() { l.watch(id) })
	}
	for id := range clients {
		conns := &connections{cluster: c, open: map[string]*grpc.ClientConn{}}
		client := &sync.WaitGroup{}
		for part := range inFlight {
			client.Add(1)
			l.working.Go(func() {
				defer client.Done()
				l.work(conns, id, part)
			})
		}
		l.working.Go(func() { client.Wait(); conns.close() })
	}
	for id, m := range c.Members() {
		l.working.Go(func() { l.stay(m, id) })
		if c.HasUsers() {
			l.working.Go(func() { l.visit(m) })
		}
	}
	l.working.Go(l.compact)
	l.working.Go(l.lease)
	l.working.Go(l.readPatiently)
	return l
}

// Stop ends the requests and returns when their outcome is recorded. The
// watchers go on until Finish.
func (l *Load) Stop() {
	l.cancel()
	l.working.Wait()
}

// connections are those of one client, one for each member.
type connections struct {
	cluster *cluster.Cluster
	mu      sync.Mutex
	open    map[string]*grpc.ClientConn
}

func (c *connections) to(m *cluster.Member) (*grpc.ClientConn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn, ok := c.open[m.Address]; ok {
		return conn, nil
	}
	conn, err := c.cluster.Dial(m, "root")
	if err == nil {
		c.open[m.Address] = conn
	}
	return conn, err
}

func (c *connections) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.open {
		_ = conn.Close()
	}
}

// worker is one part of a client, with one request at a time.
type worker struct {
	*Load
	random  *rand.Rand
	client  int
	name    string
	written int
	// modified is when this worker last saw a key modified.
	modified map[string]int64
}

func (l *Load) work(conns *connections, client, part int) {
	w := &worker{
		Load: l, client: client, name: fmt.Sprintf("%d.%d", client, part), modified: map[string]int64{},
		random: rand.New(rand.NewPCG(l.seed, uint64(client*inFlight+part))),
	}
	at := client + part
	for l.ctx.Err() == nil {
		if l.cluster.Simulated() {
			pause(l.ctx, time.Duration(w.random.Int64N(int64(simulatedPause))))
		}
		members, o := l.cluster.Members(), w.choose()
		err := w.ask(conns, members[at%len(members)], o)
		if err == nil && o.Writes() && len(members) > 1 && w.random.IntN(readBackEvery) == 0 {
			// A follower can acknowledge a write before any other member knows of its commit.
			other := members[(at+1+w.random.IntN(len(members)-1))%len(members)]
			_ = w.ask(conns, other, &history.Operation{Client: client, Key: o.Key}) // a failed read shows nothing
		}
		if err != nil {
			at++ // the next member may answer
			pause(l.ctx, l.cluster.Pace(failurePause))
		}
	}
}

func (w *worker) ask(conns *connections, m *cluster.Member, o *history.Operation) error {
	conn, err := conns.to(m)
	if err != nil {
		return err
	}
	o.Member = m.Name
	return w.do(pb.NewKVClient(conn), o)
}

func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// Some values are large enough for compressed batches.
const largeEvery, largeBytes = 16, 512

func (w *worker) value() string {
	w.written++
	value := fmt.Sprintf("%s-%d", w.name, w.written)
	if w.written%largeEvery == 0 {
		value += strings.Repeat(" ", largeBytes)
	}
	return value
}

// choose makes up the next request.
func (w *worker) choose() *history.Operation {
	group := fmt.Sprintf("%sg%d/", w.history.Prefix, w.random.IntN(groups))
	key := w.random.IntN(history.GroupSize)
	o := &history.Operation{Client: w.client, Key: fmt.Sprint(group, key)}
	switch choice := w.random.IntN(100); {
	case choice < 40:
	case choice < 45:
		o.Serializable = true
	case choice < 50:
		o.AtRevision = w.modified[o.Key]
	case choice < 70:
		o.Kind, o.Value = history.Put, w.value()
	case choice < 88:
		o.Kind, o.Value = history.Put, w.value()
		o.Key = w.history.Prefix + "once-" + strings.TrimSpace(o.Value)
	case choice < 92:
		o.Kind = history.Delete
	default:
		o.Kind, o.Value, o.Expect = history.Swap, w.value(), w.modified[o.Key]
		o.Other = fmt.Sprint(group, (key+1+w.random.IntN(history.GroupSize-1))%history.GroupSize)
	}
	return o
}

// do sends a request and records what became of it.
func (w *worker) do(kv pb.KVClient, o *history.Operation) error {
	ctx, cancel := context.WithTimeout(w.ctx, requestTimeout)
	defer cancel()
	o.Call = w.history.Now()
	err := request(ctx, kv, o)
	o.Return = w.history.Now()
	o.Answered = err == nil
	if o.Answered && o.AtRevision == 0 {
		w.modified[o.Key] = o.Read.Mod
		if o.Writes() {
			w.modified[o.Key] = o.Revision
		}
	}
	if o.Answered || o.Kind != history.Get {
		w.history.Add(o)
	}
	return err
}

// request asks a member and notes its answer.
func request(ctx context.Context, kv pb.KVClient, o *history.Operation) error {
	key := []byte(o.Key)
	switch o.Kind {
	case history.Get:
		response, err := kv.Range(ctx, &pb.RangeRequest{Key: key, Revision: o.AtRevision, Serializable: o.Serializable})
		o.Revision, o.Read = response.GetHeader().GetRevision(), first(response.GetKvs())
		return err
	case history.Put:
		response, err := kv.Put(ctx, &pb.PutRequest{Key: key, Value: []byte(o.Value), Lease: o.LeaseID, PrevKv: true})
		o.Revision, o.Read = response.GetHeader().GetRevision(), history.VersionOf(response.GetPrevKv())
		return err
	case history.Delete:
		response, err := kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: key, PrevKv: true})
		o.Revision, o.Done, o.Read = response.GetHeader().GetRevision(), response.GetDeleted() > 0, first(response.GetPrevKvs())
		return err
	default:
		response, err := kv.Txn(ctx, swap(o))
		o.Revision, o.Done = response.GetHeader().GetRevision(), response.GetSucceeded()
		if err == nil && !o.Done {
			o.Read = first(response.GetResponses()[0].GetResponseRange().GetKvs())
			o.OtherRead = first(response.GetResponses()[1].GetResponseRange().GetKvs())
		}
		return err
	}
}

func first(kvs []*mvccpb.KeyValue) history.Version {
	if len(kvs) == 0 {
		return history.Version{}
	}
	return history.VersionOf(kvs[0])
}

func swap(o *history.Operation) *pb.TxnRequest {
	put := func(key string) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: []byte(o.Value)}}}
	}
	get := func(key string) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte(key)}}}
	}
	return &pb.TxnRequest{
		Compare: []*pb.Compare{{
			Key: []byte(o.Key), Target: pb.Compare_MOD, Result: pb.Compare_EQUAL,
			TargetUnion: &pb.Compare_ModRevision{ModRevision: o.Expect},
		}},
		Success: []*pb.RequestOp{put(o.Key), put(o.Other)},
		Failure: []*pb.RequestOp{get(o.Key), get(o.Other)},
	}
}

const (
	compactInterval = 700 * time.Millisecond
	// kept is how many revisions a compaction leaves.
	kept = 1000
)

// compact compacts what a watcher has seen, all the time.
func (l *Load) compact() {
	for at := 0; l.ctx.Err() == nil; at++ {
		pause(l.ctx, compactInterval)
		revision := l.reached.Load() - kept
		members := l.cluster.Members()
		kv, err := l.cluster.KV(members[at%len(members)])
		if err != nil || revision <= l.history.First {
			continue
		}
		l.history.Compact(revision)
		ctx, cancel := context.WithTimeout(l.ctx, requestTimeout)
		_, _ = kv.Compact(ctx, &pb.CompactionRequest{Revision: revision}) // the next one makes up for it
		cancel()
	}
}
