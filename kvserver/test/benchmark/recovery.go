package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"muster/kvserver/test/benchmark/kubeload"
)

// measureRecovery times, on one member, what an operator waits for during an outage.
func (o options) measureRecovery(ctx context.Context, t tools, k kind, results table) (err error) {
	k.quota = max(k.quota, o.gib<<31)
	c, err := startCluster(ctx, t.dir, k, 1)
	if err != nil {
		return err
	}
	s := &largeStore{cluster: c, phase: o.phase, name: fmt.Sprintf("%d GiB, one member: ", o.gib), results: results}
	snapshot := filepath.Join(t.dir, "large.db")
	defer func() {
		closeAll(s.clients)
		err = errors.Join(err, s.stop(), ignoreMissing(os.Remove(snapshot)))
	}()
	calm := func() error { return s.calmDown(ctx) }
	hash := s.timed("hash", func() error { _, err := s.clients[0].HashKV(ctx, c.endpoints()[0], 0); return err })
	return runSteps(
		func() (err error) {
			s.load, s.clients, err = c.createObjects(ctx, kubeload.CreateLarge, o.gib<<30/kubeload.PodBytes)
			return err
		},
		calm, hash, hash, hash,
		s.timed("snapshot", func() error { return save(ctx, s.clients[0], snapshot) }),
		func() error { return s.besideSnapshot(ctx) },
		s.stop,
		s.timed("restore, until it serves", func() error { return s.restore(ctx, t.dir, snapshot, t.etcdutl) }),
	)
}

// besideSnapshot measures requests while a snapshot is read, at most for a phase.
func (s *largeStore) besideSnapshot(ctx context.Context) error {
	client, err := connect(s.endpoints()...)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	saved := make(chan error, 1)
	reading, stop := context.WithCancel(ctx)
	defer stop()
	defer time.AfterFunc(s.phase, stop).Stop()
	go func() { saved <- save(reading, client, os.DevNull) }()
	var requests []float64
	for len(saved) == 0 {
		result, err := s.load.Steady(ctx, steadyRate/2, time.Second)
		if err != nil {
			return err
		}
		requests = append(requests, result.Requests...)
	}
	s.add("requests beside a snapshot, p50", "ms", quantile(requests, 50))
	s.add("requests beside a snapshot, p99", "ms", quantile(requests, 99))
	if err := <-saved; reading.Err() == nil {
		return err
	}
	return ctx.Err()
}

// restore replaces the stopped cluster by a single member: real members restore at the same time,
// each on its own machine. Only etcd needs etcdutl.
func (s *largeStore) restore(ctx context.Context, dir, snapshot, etcdutl string) error {
	c, err := newCluster(dir, s.kind, []place{{address: loopback}})
	if err != nil {
		return err
	}
	s.cluster = c
	m := c.members[0]
	if s.kind.name != "etcd" {
		m.flags = []string{"--restore-snapshot", snapshot}
		return c.start(ctx)
	}
	output, err := exec.CommandContext(ctx, etcdutl, "snapshot", "restore", snapshot, "--name", m.name, "--data-dir", m.dir,
		"--initial-advertise-peer-urls", m.peerURL, "--initial-cluster", c.initial, "--initial-cluster-token", s.kind.name).CombinedOutput()
	if err != nil {
		return fmt.Errorf("etcdutl: %w\n%s", err, output)
	}
	return c.start(ctx)
}

func runSteps(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}
