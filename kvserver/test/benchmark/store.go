package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"muster/kvserver/test/benchmark/kubeload"
)

// The rows of the part store.
const (
	keysRow       = "list the keys of all Pods"
	streamRow     = "list all Pods as a stream"
	pagesRow      = "list all Pods in pages of 500"
	wholeRow      = "list all Pods at once"
	catchUpRow    = "a follower catches up with 10,000 updates"
	resumeRow     = "a watcher resumes before 10,000 updates"
	compactionRow = "put in the 5 s after a compaction"
	snapshotRow   = "snapshot"
	restoreRow    = "restore, until a member serves"
)

var (
	loadedRows = []string{keysRow, streamRow, pagesRow, wholeRow, catchUpRow, resumeRow, compactionRow, snapshotRow, restoreRow}
	storeRows  = slices.Concat(loadedRows, updatedRows)
)

const (
	storedPods, updatedPods = 20_000, 10_000
	podPrefix               = "/pods"
	// Each list is repeated, because one takes less than a second.
	listRepeats = 5
)

// podStore is a cluster with Pods whose names are scattered, and twice as many small keys.
type podStore struct {
	*cluster
	client  *clientv3.Client
	results table
}

// measureStore measures the work whose time follows the amount of data.
func (o options) measureStore(ctx context.Context, t tools, k kind, results table, pass func() error) (err error) {
	if o.wants(loadedRows...) {
		err = o.measureLoaded(ctx, t, k, results, pass)
	}
	if err == nil && o.wants(updatedRows...) {
		err = measureUpdated(ctx, t.dir, k, results, pass)
	}
	return err
}

// measureLoaded begins with Pods that have one version each.
func (o options) measureLoaded(ctx context.Context, t tools, k kind, results table, pass func() error) (err error) {
	c, err := startCluster(ctx, t.dir, k, 3)
	if err != nil {
		return err
	}
	s, snapshot := &podStore{cluster: c, results: results}, filepath.Join(t.dir, k.name+".db")
	defer func() { err = errors.Join(err, s.stop(), ignoreMissing(os.Remove(snapshot))) }()
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}
	if s.client, err = connect(leader.clientURL); err != nil {
		return err
	}
	defer func() { _ = s.client.Close() }()
	// A measurement runs for its own row, and for a later one that needs what it leaves.
	measure := func(do func() error, rows ...string) func() error {
		return func() error {
			if !o.wants(rows...) {
				return nil
			}
			if _, err := s.inTurn(ctx, pass, do); err != nil {
				return fmt.Errorf("%s: %w", rows[0], err)
			}
			return nil
		}
	}
	list := func(row string, read func(context.Context) (int, error)) func() error {
		return measure(func() error { return s.timeList(ctx, row, read) }, row)
	}
	return runSteps(
		func() error {
			return errors.Join(s.writePods(ctx, storedPods, 1), fill(ctx, s.client, scattered, 0, 2*storedPods))
		},
		list(keysRow, s.listKeys), list(streamRow, s.listStream), list(pagesRow, s.listPages), list(wholeRow, s.listWhole),
		measure(func() error { return s.catchUp(ctx) }, catchUpRow, resumeRow, compactionRow),
		measure(func() error { return s.resume(ctx) }, resumeRow),
		measure(func() error { return s.putBesideCompaction(ctx) }, compactionRow),
		measure(func() error { return s.timed(snapshotRow, func() error { return save(ctx, s.client, snapshot) }) }, snapshotRow, restoreRow),
		func() error { return s.restoreFrom(ctx, t, o, snapshot, pass) },
	)
}

func (s *podStore) timed(row string, do func() error) error {
	began := time.Now()
	err := do()
	s.results.add(row, "ms", lowerIsBetter, s.kind.name, milliseconds(began))
	return err
}

// writePods writes every Pod whose number is a multiple of step, up to a number of Pods.
func (s *podStore) writePods(ctx context.Context, pods, step int) error {
	const atOnce, writers = 20, 12
	writing, ctx := errgroup.WithContext(ctx)
	writing.SetLimit(writers)
	for first := 0; first < pods; first += atOnce {
		writing.Go(func() error {
			puts := make([]clientv3.Op, min(atOnce, pods-first))
			for i := range puts {
				puts[i] = clientv3.OpPut(podPrefix+scattered((first+i)*step), string(kubeload.AppendValue(nil, 4000+rand.N(8001))))
			}
			_, err := s.client.Txn(ctx).Then(puts...).Commit()
			return err
		})
	}
	return writing.Wait()
}

func (s *podStore) timeList(ctx context.Context, row string, read func(context.Context) (int, error)) error {
	var times []float64
	for range listRepeats {
		began := time.Now()
		listed, err := read(ctx)
		if err != nil {
			return err
		}
		if listed != storedPods {
			return fmt.Errorf("the list has %d of %d Pods", listed, storedPods)
		}
		times = append(times, milliseconds(began))
	}
	s.results.add(row, "ms", lowerIsBetter, s.kind.name, median(times))
	return nil
}

func allPods() *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte(podPrefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(podPrefix))}
}

var anySize = grpc.MaxCallRecvMsgSize(math.MaxInt32)

func (s *podStore) get(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	return pb.NewKVClient(s.client.ActiveConnection()).Range(ctx, r, anySize)
}

func (s *podStore) listKeys(ctx context.Context) (int, error) {
	r := allPods()
	r.KeysOnly = true
	answer, err := s.get(ctx, r)
	return len(answer.GetKvs()), err
}

func (s *podStore) listWhole(ctx context.Context) (int, error) {
	answer, err := s.get(ctx, allPods())
	return len(answer.GetKvs()), err
}

func (s *podStore) listPages(ctx context.Context) (int, error) { return s.listPagesOf(ctx, 500) }

func (s *podStore) listPagesOf(ctx context.Context, pods int64) (listed int, _ error) {
	r := allPods()
	for r.Limit = pods; ; {
		answer, err := s.get(ctx, r)
		if listed += len(answer.GetKvs()); !answer.GetMore() {
			return listed, err
		}
		r.Key, r.Revision = append(answer.Kvs[len(answer.Kvs)-1].Key, 0), answer.Header.Revision
	}
}

func (s *podStore) listStream(ctx context.Context) (listed int, _ error) {
	stream, err := pb.NewKVClient(s.client.ActiveConnection()).RangeStream(ctx, allPods(), anySize)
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

// catchUp updates Pods while a follower is down.
func (s *podStore) catchUp(ctx context.Context) error {
	m, err := s.follower(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(m.kill(), s.writePods(ctx, updatedPods, 1), wait(ctx, time.Second)); err != nil {
		return err
	}
	return s.timed(catchUpRow, func() error { return errors.Join(s.run(m), m.await(ctx)) })
}

// resume reads the updates of catchUp with their previous values.
func (s *podStore) resume(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	first, err := s.client.Get(ctx, podPrefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return err
	}
	from := int64(math.MaxInt64)
	for _, kv := range first.Kvs {
		if kv.Version > 1 {
			from = min(from, kv.ModRevision)
		}
	}
	return s.timed(resumeRow, func() error {
		events := 0
		for answer := range s.client.Watch(ctx, podPrefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(from)) {
			if events += len(answer.Events); events == updatedPods {
				return nil
			}
		}
		return fmt.Errorf("the watch has ended after %d of %d events", events, updatedPods)
	})
}

// putBesideCompaction compacts the updates of Pods and of all small keys, as a kube-apiserver does, and then writes.
func (s *podStore) putBesideCompaction(ctx context.Context) error {
	if err := errors.Join(fill(ctx, s.client, scattered, 0, 2*storedPods), s.calmDown(ctx)); err != nil {
		return err
	}
	now, err := s.client.Put(ctx, "small", "value")
	if err == nil {
		_, err = s.client.Compact(ctx, now.Header.Revision)
	}
	var times []float64
	var sum float64
	for end := time.Now().Add(5 * time.Second); err == nil && time.Now().Before(end); {
		began := time.Now()
		_, err = s.client.Put(ctx, "small", "value")
		took := milliseconds(began)
		times, sum, err = append(times, took), sum+took, errors.Join(err, wait(ctx, 5*time.Millisecond))
	}
	if err != nil {
		return err
	}
	s.results.add(compactionRow+", mean", "ms", lowerIsBetter, s.kind.name, sum/float64(len(times)))
	s.results.add(compactionRow+", p99", "ms", lowerIsBetter, s.kind.name, quantile(times, 99))
	return wait(ctx, removalDelay)
}

// restoreFrom cannot use inTurn, which reads the CPU time of members that are gone by then.
func (s *podStore) restoreFrom(ctx context.Context, t tools, o options, snapshot string, pass func() error) error {
	if !o.wants(restoreRow) {
		return nil
	}
	if err := errors.Join(s.stop(), pass()); err != nil {
		return err
	}
	restored := &largeStore{cluster: s.cluster}
	defer func() { s.cluster = restored.cluster }()
	if err := s.timed(restoreRow, func() error { return restored.restore(ctx, t.dir, snapshot, t.etcdutl) }); err != nil {
		return fmt.Errorf("%s: %w", restoreRow, err)
	}
	return nil
}
