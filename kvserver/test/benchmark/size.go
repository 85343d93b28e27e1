package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/benchmark/kubeload"
)

// largeStore is a cluster with so many Pods that they have a given size.
type largeStore struct {
	*cluster
	load    *kubeload.Load
	clients []*clientv3.Client // by member
	phase   time.Duration
	name    string
	results table
}

// measureLargeStore takes a cluster through the operations whose time grows with the data.
func (o options) measureLargeStore(ctx context.Context, dir string, k kind, results table) (err error) {
	k.quota = max(k.quota, o.gib<<31)
	c, err := startCluster(ctx, dir, k, 3)
	if err != nil {
		return err
	}
	s := &largeStore{cluster: c, phase: o.phase, name: fmt.Sprintf("%d GiB: ", o.gib), results: results}
	defer func() {
		closeAll(s.clients)
		err = errors.Join(err, s.stop())
	}()
	return runSteps(
		s.timed("load", func() (err error) {
			s.load, s.clients, err = c.createObjects(ctx, kubeload.CreateLarge, o.gib<<30/kubeload.PodBytes)
			return err
		}),
		func() error { return s.calmDown(ctx) },
		func() error { return s.measureSteady(ctx, "steady: ") },
		func() error { return s.load.Compact(ctx) },
		func() error { return s.measureSteady(ctx, "during a compaction: ") },
		s.measureSpace,
		func() error { return s.underLoad(ctx, "return of a killed follower", s.restart) },
		func() error { return s.underLoad(ctx, "replacing a member", s.replace) },
		func() error { return s.checkWrites(ctx, s.load.Writes()) },
	)
}

// add also prints the value, because a run is long.
func (s *largeStore) add(quantity, unit string, value float64) {
	fmt.Fprintf(os.Stderr, "%s%s: %s %s\n", s.name, quantity, format(value), unit)
	s.results.add(s.name+quantity, unit, lowerIsBetter, s.kind.name, value)
}

func (s *largeStore) timed(name string, do func() error) func() error {
	return func() error {
		began := time.Now()
		if err := do(); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		s.add(name, "s", time.Since(began).Seconds())
		return nil
	}
}

func (s *largeStore) measureSteady(ctx context.Context, name string) error {
	result, err := s.load.Steady(ctx, steadyRate/2, s.phase)
	if err != nil {
		return err
	}
	s.add(name+"p50", "ms", quantile(result.Requests, 50))
	s.add(name+"p99", "ms", quantile(result.Requests, 99))
	return nil
}

func (s *largeStore) measureSpace() error {
	for _, each := range []struct {
		name string
		sum  func() (float64, error)
	}{{"resident memory of a member", s.memory}, {"its peak", s.peakMemory}, {"data directory of a member", s.disk}} {
		sum, err := each.sum()
		if err != nil {
			return err
		}
		s.add(each.name, "MiB", sum/float64(len(s.members)<<20))
	}
	return nil
}

// underLoad does something to a follower while the clients use the other members.
func (s *largeStore) underLoad(ctx context.Context, name string, do func(context.Context, *member) (time.Duration, error)) error {
	m, err := s.follower(ctx)
	if err != nil {
		return err
	}
	i := slices.Index(s.members, m)
	s.load.Through(slices.Delete(slices.Clone(s.clients), i, i+1))
	loading, stop := context.WithCancel(ctx)
	loaded := make(chan error, 1)
	go func() {
		var err error
		for err == nil && loading.Err() == nil { // the last writes are completed, so that they are counted
			_, err = s.load.Steady(ctx, steadyRate/2, 2*time.Second)
		}
		loaded <- err
	}()
	var took time.Duration
	if err = wait(ctx, s.phase/3); err == nil { // so that the store lags behind the log
		took, err = do(ctx, m)
	}
	stop()
	if err := errors.Join(err, <-loaded); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	s.add(name+" under load", "s", took.Seconds())
	return nil
}

// replace removes a member, adds it again without data, and waits for its first linearizable read.
func (s *largeStore) replace(ctx context.Context, m *member) (time.Duration, error) {
	i := slices.Index(s.members, m)
	other := s.clients[(i+1)%len(s.clients)]
	status, err := other.Status(ctx, s.endpoints()[i])
	if err != nil {
		return 0, err
	}
	if err := errors.Join(m.kill(), os.RemoveAll(m.dir)); err != nil {
		return 0, err
	}
	began := time.Now()
	if _, err := other.MemberRemove(ctx, status.Header.MemberId); err != nil {
		return 0, err
	}
	if _, err := other.MemberAdd(ctx, []string{m.peerURL}); err != nil {
		return 0, err
	}
	m.flags = []string{"--initial-cluster-state", "existing"}
	if err := s.run(m); err != nil {
		return 0, err
	}
	err = m.await(ctx)
	return time.Since(began), err
}

func save(ctx context.Context, client *clientv3.Client, path string) (err error) {
	snapshot, err := client.SnapshotWithVersion(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, snapshot.Snapshot.Close()) }()
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, snapshot.Snapshot)
	return errors.Join(err, file.Close())
}
