package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/benchmark/cgroup"
	"muster/kvserver/test/benchmark/keyset"
)

const (
	memberMemory = 1 << 30
	rewriteRate  = 300
	// loadParts is the number of parts of the first writes, whose costs are compared.
	loadParts = 10
	// turnoverParts is the number of compactions while all keys are written again.
	turnoverParts = 5
)

// capacity is a cluster with far more data than memory. A member that is killed fails the next step.
type capacity struct {
	*largeStore
	set              *keyset.Set
	keys, valueBytes int
	client           *clientv3.Client // of the first leader, which stays in the cluster
	compactAt        int64
}

func (o options) measureCapacity(ctx context.Context, dir string, k kind, members, keys int, results table) (err error) {
	places := make([]place, members)
	for i := range places {
		group, failure := cgroup.New(cgroup.Limits{Memory: memberMemory})
		if failure != nil {
			return failure
		}
		defer func() { err = errors.Join(err, group.Remove()) }()
		places[i] = place{address: loopback, enter: group.Enter()}
	}
	k.quota = max(k.quota, 3*keys*o.valueBytes)
	c, err := newCluster(dir, k, places)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%d member(s), %d keys of %d bytes: ", members, keys, o.valueBytes)
	s := &capacity{
		largeStore: &largeStore{cluster: c, phase: o.phase, name: name, results: results},
		set:        keyset.New(keys, o.valueBytes), keys: keys, valueBytes: o.valueBytes,
	}
	defer func() {
		closeAll(s.clients)
		err = errors.Join(err, s.stop())
	}()
	operations := s.operateOne
	if members > 1 {
		operations = s.operateMany
	}
	turnover := func(ctx context.Context) error { return s.turnOver(ctx, o.turnovers) }
	for _, step := range []func(context.Context) error{s.start, s.connect, s.fill, operations, turnover, s.checkAll} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	s.add("requests that failed and were repeated", "", float64(s.set.Repeated.Load()))
	return nil
}

func (s *capacity) connect(ctx context.Context) error {
	for _, endpoint := range s.endpoints() {
		client, err := connect(endpoint)
		if err != nil {
			return err
		}
		s.clients = append(s.clients, client)
	}
	leader, err := s.leader(ctx)
	if err == nil {
		s.client = s.clients[slices.Index(s.members, leader)]
	}
	return err
}

// cost measures work during which no member restarts.
func (s *capacity) cost(ctx context.Context, name string, work func() error) error {
	cpu, err := s.inTurn(ctx, func() error { return nil }, func() error { return errors.Join(s.timed(name, work)(), s.calmDown(ctx)) })
	if err != nil {
		return err
	}
	s.add(name+", server CPU", "s", cpu.Seconds())
	return nil
}

func (s *capacity) addSpace(when string) error {
	disk, diskErr := s.disk()
	peak, peakErr := s.peakMemory()
	if err := errors.Join(diskErr, peakErr); err != nil {
		return err
	}
	s.add(when+", data directory", "MiB", disk/float64(len(s.members)<<20))
	s.add(when+", peak memory", "MiB", peak/float64(len(s.members)<<20))
	return nil
}

func (s *capacity) fill(ctx context.Context) error {
	for part := range loadParts {
		name, begin, end := fmt.Sprintf("load %d of %d", part+1, loadParts), s.keys*part/loadParts, s.keys*(part+1)/loadParts
		before, err := s.written()
		if err != nil {
			return err
		}
		if err := s.cost(ctx, name, func() error { return s.set.WriteAll(ctx, s.client, begin, end, 1) }); err != nil {
			return err
		}
		after, err := s.written()
		if err != nil {
			return err
		}
		s.add(name+", written to disk", "MiB", (after-before)/(1<<20))
	}
	return errors.Join(s.compact(ctx), s.addSpace("loaded"))
}

// compact removes what was old at the call before, as kube-apiserver does.
func (s *capacity) compact(ctx context.Context) error {
	now, err := s.client.Get(ctx, "none")
	if err != nil {
		return err
	}
	if s.compactAt > 0 {
		_, err = s.client.Compact(ctx, s.compactAt)
	}
	s.compactAt = now.Header.Revision
	return err
}

// rewrite runs one phase for each piece of work, which can lengthen it, and compacts after each.
func (s *capacity) rewrite(ctx context.Context, meanwhile ...func(context.Context) error) error {
	for i, work := range meanwhile {
		name, began, ended := fmt.Sprint("rewrites, phase ", i+1), time.Now(), make(chan struct{})
		var failure error
		go func() {
			defer close(ended)
			if failure = work(ctx); failure == nil {
				failure = wait(ctx, s.phase-time.Since(began))
			}
		}()
		latencies, err := s.set.Rewrite(ctx, s.client, rewriteRate, ended)
		<-ended
		if err := errors.Join(err, failure); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		s.add(name+", writes", "/s", float64(len(latencies))/time.Since(began).Seconds())
		s.add(name+", p50", "ms", quantile(latencies, 50))
		s.add(name+", p99", "ms", quantile(latencies, 99))
		if err := errors.Join(s.addSpace(name), s.compact(ctx)); err != nil {
			return err
		}
	}
	return nil
}

func noWork(context.Context) error { return nil }

func (s *capacity) operateOne(ctx context.Context) error {
	m := s.members[0]
	return runSteps(
		func() error { return s.rewrite(ctx, noWork, noWork, noWork) },
		s.timed("restart after SIGKILL", func() error { _, err := s.restart(ctx, m); return err }),
		func() error {
			if s.kind.name == "etcd" {
				return nil
			}
			return s.cost(ctx, "sizes for muster top", func() error { return m.fetch(ctx, "/usage?lengths", io.Discard) })
		},
		func() error { return s.cost(ctx, "snapshot", func() error { return save(ctx, s.client, os.DevNull) }) },
	)
}

func (s *capacity) operateMany(ctx context.Context) error {
	return s.rewrite(ctx, noWork, s.stayAway, func(ctx context.Context) error {
		took, err := s.replace(ctx, s.other(2))
		s.add("replacing a member", "s", took.Seconds())
		return err
	})
}

// other counts on from the member of the client.
func (s *capacity) other(n int) *member {
	return s.members[(slices.Index(s.clients, s.client)+n)%len(s.members)]
}

// stayAway stops a member for three fifths of a phase.
func (s *capacity) stayAway(ctx context.Context) error {
	m := s.other(1)
	before, err := s.client.Get(ctx, "none")
	if err := errors.Join(err, m.process.Process.Signal(syscall.SIGTERM), wait(ctx, s.phase*3/5)); err != nil {
		return err
	}
	<-m.exited
	awaitReturn := s.timed("return after an absence", func() error { return m.await(ctx) })
	if err := runSteps(func() error { return s.run(m) }, awaitReturn); err != nil {
		return err
	}
	received, unread := m.metric(ctx, "etcd_network_peer_received_bytes_total")
	after, err := s.client.Get(ctx, "none")
	if err := errors.Join(unread, err); err != nil {
		return err
	}
	s.add("absence, values missed", "MiB", float64(after.Header.Revision-before.Header.Revision)*float64(s.valueBytes)/(1<<20))
	s.add("absence, received", "MiB", received/(1<<20))
	return nil
}

// turnOver writes all keys again, which would take hours at rewriteRate. Only then the files have reached their lasting size.
func (s *capacity) turnOver(ctx context.Context, times int) error {
	for part := range times * turnoverParts {
		name := fmt.Sprintf("%d%% written again", 100*(part+1)/turnoverParts)
		err := s.cost(ctx, name, func() error {
			return errors.Join(s.set.WriteAll(ctx, s.client, part%turnoverParts, s.keys, turnoverParts), s.compact(ctx))
		})
		if err := errors.Join(err, s.addSpace(name)); err != nil {
			return err
		}
	}
	return nil
}

func (s *capacity) checkAll(ctx context.Context) error {
	for _, client := range s.clients {
		if err := s.cost(ctx, "list in pages", func() error { return s.set.Check(ctx, client) }); err != nil {
			return err
		}
	}
	return s.addSpace("at the end")
}
