package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"

	"muster/kvserver/test/benchmark/cgroup"
)

const (
	rebootRows = "after a reboot"
	rebootPods = 40_000
	// These are the limits of a gp3 volume of AWS, for each second.
	volumeReads, volumeBytes = 3000, 125_000_000
	// startingPage is that of a kube-apiserver that starts.
	startingPage = 10_000
)

// coldStore is one member with Pods, half of them updated, on a slow volume.
type coldStore struct {
	podStore
	pods   int
	groups cgroup.Groups
	pass   func() error
}

// measureReboot measures the first work of a member whose files are not in the page cache.
func (o options) measureReboot(ctx context.Context, dir string, k kind, results table, pass func() error) (err error) {
	s := &coldStore{podStore: podStore{results: results}, pods: rebootPods, pass: pass}
	defer func() { err = errors.Join(err, s.close()) }()
	until := func(what string, work func() error) func() error {
		return func() error { return s.afterReboot(ctx, rebootRows+": until it "+what, work) }
	}
	return runSteps(
		func() error { return s.create(ctx, dir, k, 0) },
		until("serves", func() error { return nil }),
		until("has listed the Pods in pages of 10,000", func() error { return s.hasAll(s.listPagesOf(ctx, startingPage)) }),
		until("has sent a snapshot", func() error { return save(ctx, s.client, os.DevNull) }),
	)
}

// measureColdLists measures each kind of list in little memory, and what it does to other requests.
func (o options) measureColdLists(ctx context.Context, dir string, k kind, results table, pass func() error) (err error) {
	s := &coldStore{podStore: podStore{results: results}, pods: o.pods, pass: pass}
	defer func() { err = errors.Join(err, s.close()) }()
	cost := func(what string, work func() error) func() error {
		return func() error {
			return s.cost(ctx, fmt.Sprintf("%s, %d Pods in 1 GiB: %s", rebootRows, s.pods, what), work)
		}
	}
	return runSteps(
		func() error { return s.create(ctx, dir, k, memberMemory) },
		cost("pages of 10,000", func() error { return s.hasAll(s.listPagesOf(ctx, startingPage)) }),
		cost("pages of 500", func() error { return s.hasAll(s.listPages(ctx)) }),
		cost("a stream", func() error { return s.hasAll(s.listStream(ctx)) }),
		cost("3,000 gets", func() error { return s.getSome(ctx, 3000) }),
	)
}

func (s *coldStore) create(ctx context.Context, dir string, k kind, memory int) (err error) {
	s.groups, err = cgroup.New(cgroup.Limits{Memory: memory, Reads: volumeReads, ReadBytes: volumeBytes, Dir: dir})
	if err != nil {
		return err
	}
	if s.cluster, err = startCluster(ctx, dir, k, 1); err != nil {
		return err
	}
	if s.client, err = connect(s.endpoints()...); err != nil {
		return err
	}
	if err := errors.Join(s.writePods(ctx, s.pods, 1), s.writePods(ctx, s.pods/2, 2)); err != nil {
		return err
	}
	now, err := s.client.Put(ctx, "small", "value")
	if err == nil {
		_, err = s.client.Compact(ctx, now.Header.Revision, clientv3.WithCompactPhysical())
	}
	s.members[0].enter = s.groups.Enter()
	return errors.Join(err, s.calmDown(ctx), s.signal(syscall.SIGTERM))
}

func (s *coldStore) close() (err error) {
	if s.client != nil {
		_ = s.client.Close()
	}
	if s.cluster != nil {
		err = s.stop()
	}
	return errors.Join(err, s.groups.Remove())
}

// afterReboot times the start of the stopped member and some work, and stops the member again.
func (s *coldStore) afterReboot(ctx context.Context, row string, work func() error) error {
	if err := errors.Join(s.client.Close(), s.pass(), uncache(s.members[0].dir)); err != nil {
		return err
	}
	err := s.timed(row, func() (err error) {
		if err := s.start(ctx); err != nil {
			return err
		}
		if s.client, err = connect(s.endpoints()...); err != nil { // the old one would wait before its next attempt
			return err
		}
		return work()
	})
	return errors.Join(err, s.signal(syscall.SIGTERM))
}

// cost also measures what the member reads, and the puts of another client.
func (s *coldStore) cost(ctx context.Context, row string, work func() error) error {
	var puts []float64
	var read float64
	before := s.groups.Reads()
	err := s.afterReboot(ctx, row, func() error {
		other, err := connect(s.endpoints()...)
		if err != nil {
			return err
		}
		defer func() { _ = other.Close() }()
		done := make(chan error, 1)
		go func() { done <- work() }()
		for err == nil && (len(done) == 0 || len(puts) == 0) {
			began := time.Now()
			_, err = other.Put(ctx, "small", "value")
			puts, err = append(puts, milliseconds(began)), errors.Join(err, wait(ctx, 10*time.Millisecond))
		}
		if err = errors.Join(err, <-done); err == nil {
			read, err = s.sum("io", "read_bytes: %f")
		}
		return err
	})
	if err == nil {
		s.results.add(row+", reads", "", lowerIsBetter, s.kind.name, float64(s.groups.Reads()-before))
		s.results.add(row+", read from disk", "MB", lowerIsBetter, s.kind.name, read/1e6)
		s.results.add(row+", put meanwhile, p99", "ms", lowerIsBetter, s.kind.name, quantile(puts, 99))
	}
	return err
}

func (s *coldStore) hasAll(listed int, err error) error {
	if err == nil && listed != s.pods {
		return fmt.Errorf("the list has %d of %d Pods", listed, s.pods)
	}
	return err
}

func (s *coldStore) getSome(ctx context.Context, count int) error {
	const prime = 104_729 // so that successive Pods are in different files
	for i := range count {
		key := podPrefix + scattered(i*prime%s.pods)
		if answer, err := s.client.Get(ctx, key); err != nil || answer.Count != 1 {
			return errors.Join(err, fmt.Errorf("%s was not found", key))
		}
	}
	return nil
}

// uncache drops the files of a directory from the page cache.
func uncache(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		return errors.Join(file.Sync(), unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED), file.Close())
	})
}
