package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/metadata"

	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/history"
)

const (
	watchers = 8
	// The first watchers watch everything, the others one key each.
	watchEverything = 5
	// progressInterval is how often a watcher asks how far it is.
	progressInterval = 300 * time.Millisecond
	// silence is how long a watcher stays with a member that answers nothing.
	silence = 3 * time.Second
)

// watch follows the cluster from the first revision of the episode to the last,
// at one member after the other.
func (l *Load) watch(id int) {
	random := rand.New(rand.NewPCG(l.seed, 1000+uint64(id)))
	next := l.history.First + 1
	for at := id; !l.finished(next); at++ {
		members := l.cluster.Members()
		m := members[at%len(members)]
		w := &history.Watch{Watcher: id, Member: m.Name, From: next, Everything: id < watchEverything, PrevKV: id%2 == 0}
		if !w.Everything {
			w.Key = fmt.Sprintf("%sg%d/0", l.history.Prefix, id)
			w.NoDeletes = id == watchEverything
			w.NoPuts = id == watchEverything+1
		}
		// Some leave early and take over where they were, or a little before.
		stay := time.Hour
		if id%watchEverything > 1 {
			stay = time.Duration(500+random.IntN(3000)) * time.Millisecond
		}
		next = l.follow(m, w, stay)
		if stay < time.Hour && random.IntN(2) == 0 {
			next = max(l.history.First+1, next-int64(random.IntN(200)))
		}
	}
}

// finished tells whether the watchers are to end, and one that would go on at
// next has seen everything.
func (l *Load) finished(next int64) bool {
	select {
	case <-l.watches.Done():
		return true
	case <-l.finish:
		return next > l.last
	default:
		return false
	}
}

// follow runs one watch and returns where the next one has to begin.
func (l *Load) follow(m *cluster.Member, w *history.Watch, stay time.Duration) int64 {
	conn, err := l.cluster.Dial(m, "root")
	if err != nil {
		return w.From
	}
	defer func() { _ = conn.Close() }()
	ctx, cancel := context.WithTimeout(l.watches, stay)
	defer cancel()
	stream, err := pb.NewWatchClient(conn).Watch(metadata.AppendToOutgoingContext(ctx, "hasleader", "true"))
	if err == nil {
		err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create(w)}})
	}
	if err != nil {
		pause(ctx, l.cluster.Pace(failurePause))
		return w.From
	}
	watchdog := time.AfterFunc(silence, cancel)
	go func() {
		for ; ctx.Err() == nil; pause(ctx, progressInterval) { // the first request meets the scan of the history
			_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
		}
	}()
	l.history.Watch(w)
	next := w.From
	for !l.finished(next) {
		response, err := stream.Recv()
		if err != nil {
			pause(ctx, l.cluster.Pace(failurePause))
			return next
		}
		watchdog.Reset(silence)
		if response.GetCanceled() {
			if compacted := response.GetCompactRevision(); compacted > next {
				return compacted
			}
			return next
		}
		next = max(next, l.take(w, response))
	}
	return next
}

func create(w *history.Watch) *pb.WatchCreateRequest {
	r := &pb.WatchCreateRequest{Key: []byte(w.Key), StartRevision: w.From, PrevKv: w.PrevKV, ProgressNotify: true}
	if w.Everything {
		r.Key, r.RangeEnd = []byte{0}, []byte{0}
	}
	if w.NoPuts {
		r.Filters = append(r.Filters, pb.WatchCreateRequest_NOPUT)
	}
	if w.NoDeletes {
		r.Filters = append(r.Filters, pb.WatchCreateRequest_NODELETE)
	}
	return r
}

// take records a response and returns the revision after what it has vouched for.
func (l *Load) take(w *history.Watch, response *pb.WatchResponse) int64 {
	switch {
	case response.GetCreated():
		return w.From
	case len(response.GetEvents()) == 0: // progress
		w.Progress(response.GetHeader().GetRevision())
		return response.GetHeader().GetRevision() + 1
	}
	w.Deliver(l.history.Now(), response.GetEvents())
	if w.Everything {
		for seen := l.reached.Load(); seen < w.Next()-1 && !l.reached.CompareAndSwap(seen, w.Next()-1); seen = l.reached.Load() {
		}
	}
	return w.Next()
}

// errBehind is returned when watchers have not been told of everything in time.
var errBehind = errors.New("not all watchers received all events")

// Finish returns when every watcher has seen everything up to revision last, or
// an error if that takes longer than timeout.
func (l *Load) Finish(last int64, timeout time.Duration) error {
	l.last = last
	close(l.finish)
	defer l.abandon()
	done := make(chan struct{})
	go func() { l.watching.Wait(); close(done) }()
	select {
	case <-done:
		return nil
	case <-time.After(timeout):
		l.Abandon()
		return fmt.Errorf("%w up to revision %d within %v", errBehind, last, timeout)
	}
}

// Abandon ends the watchers where they are, and returns the highest revision that
// one of everything has seen.
func (l *Load) Abandon() int64 {
	l.abandon()
	l.watching.Wait()
	return l.reached.Load()
}
