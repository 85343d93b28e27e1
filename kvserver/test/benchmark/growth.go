package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/benchmark/turns"
)

const (
	growthTurns    = 20      // in which the stores are loaded
	growthTurnKeys = 100_000 // at least, if the store has as many
)

// measureGrowth measures single members with different numbers of keys. They are loaded in turns, so that all of
// them meet the same fast and slow moments of the machine.
func measureGrowth(ctx context.Context, dir string, kind kind, sizes []int, results table) error {
	var measurements []func(pass func() error) error
	for i, keys := range sizes {
		measurements = append(measurements, func(pass func() error) error {
			if err := measureSize(ctx, filepath.Join(dir, "growth-"+strconv.Itoa(i)), kind, keys, results, pass); err != nil {
				return fmt.Errorf("%d keys: %w", keys, err)
			}
			return nil
		})
	}
	return turns.Run(measurements...)
}

// measureSize loads new stores of one size until the turns are used up, and measures the last one. The time of the
// load is their mean: a median would leave out the slow moments, which the load of a large store includes.
func measureSize(ctx context.Context, dir string, kind kind, keys int, results table, pass func() error) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	turnKeys := max(growthTurnKeys, (keys+growthTurns-1)/growthTurns)
	stores := growthTurns / ((keys + turnKeys - 1) / turnKeys)
	var loading time.Duration
	for i := range stores {
		c, err := startCluster(ctx, dir, kind, 1)
		if err != nil {
			return err
		}
		took, writes, err := c.loadInTurns(ctx, keys, turnKeys, pass)
		loading += took
		if err == nil && i == stores-1 {
			results.add(growthName(keys)+"load, 100 puts a transaction", "s", lowerIsBetter, kind.name, loading.Seconds()/float64(stores))
			err = c.measureLoaded(ctx, growthName(keys), results)
		}
		if err == nil {
			err = c.checkWrites(ctx, writes)
		}
		if err := errors.Join(err, c.stop()); err != nil {
			return err
		}
	}
	return nil
}

// loadInTurns fills the store, and returns the time and the number of transactions. The member is suspended between
// its turns. Otherwise it would do work there that is not counted.
func (c *cluster) loadInTurns(ctx context.Context, keys, turnKeys int, pass func() error) (took time.Duration, writes int, err error) {
	client, err := connect(c.endpoints()...)
	if err != nil {
		return 0, 0, err
	}
	defer func() { _ = client.Close() }()
	if _, err := client.Get(ctx, "none"); err != nil { // so that connecting is not counted
		return 0, 0, err
	}
	process := c.members[0].process.Process
	for first := 0; first < keys; first += turnKeys {
		if err := errors.Join(process.Signal(syscall.SIGSTOP), pass(), process.Signal(syscall.SIGCONT)); err != nil {
			return 0, 0, err
		}
		begun, end := time.Now(), min(first+turnKeys, keys)
		if err := fill(ctx, client, scattered, first, end); err != nil {
			return 0, 0, fmt.Errorf("fill: %w", err)
		}
		took += time.Since(begun)
		writes += fillWrites(end - first)
	}
	return took, writes, nil
}

// measureLoaded measures a member right after its load.
func (c *cluster) measureLoaded(ctx context.Context, name string, results table) error {
	peak, err := c.peakMemory()
	if err != nil {
		return err
	}
	results.add(name+"peak memory during the load", "MiB", lowerIsBetter, c.kind.name, peak/(1<<20))
	for _, restart := range []struct {
		name   string
		signal syscall.Signal
	}{{"restart after SIGTERM, to the first linearizable read", syscall.SIGTERM}, {"restart after SIGKILL, to the first linearizable read", syscall.SIGKILL}} {
		begun := time.Now()
		if err := c.signal(restart.signal); err != nil {
			return err
		}
		if err := c.start(ctx); err != nil {
			return err
		}
		results.add(name+restart.name, "s", lowerIsBetter, c.kind.name, time.Since(begun).Seconds())
	}
	if err := c.measureList(ctx, name, results); err != nil {
		return err
	}
	memory, err := c.memory()
	if err != nil {
		return err
	}
	results.add(name+"resident memory", "MiB", lowerIsBetter, c.kind.name, memory/(1<<20))
	disk, err := c.disk()
	if err != nil {
		return err
	}
	results.add(name+"disk", "MiB", lowerIsBetter, c.kind.name, disk/(1<<20))
	return nil
}

// measureList times what a list in pages asks: some keys of a prefix and how
// many there are.
func (c *cluster) measureList(ctx context.Context, name string, results table) error {
	client, err := connect(c.endpoints()...)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	const lists = 5
	for i := range lists + 1 {
		begun := time.Now()
		answer, err := client.Get(ctx, "/", clientv3.WithPrefix(), clientv3.WithLimit(500))
		if err != nil {
			return err
		}
		if len(answer.Kvs) != 500 {
			return fmt.Errorf("a list with limit 500 has %d keys", len(answer.Kvs))
		}
		which := "get --prefix --limit 500, the first since the start"
		if i > 0 {
			which = "get --prefix --limit 500, later ones"
		}
		results.add(name+which, "ms", lowerIsBetter, c.kind.name, float64(time.Since(begun).Microseconds())/1000)
	}
	return nil
}
