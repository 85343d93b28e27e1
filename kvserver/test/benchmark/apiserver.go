package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/benchmark/kubeload"
)

// steadyRate is a number of requests in a second that both servers can take with time to spare.
const steadyRate = 600

// quietRate is that of a small cluster.
const quietRate = 50

// removalDelay is how long after the last request musterd removes compacted history at full speed. Its
// CPU time must count, and must not fall into the turn of another server.
const removalDelay = 1200 * time.Millisecond

const saturationRow, afterLoadRow = "saturation", "after that load"

var kubernetesRows = []string{fmt.Sprint(quietRate, " requests/s"), fmt.Sprint(steadyRate, " requests/s"), saturationRow, afterLoadRow}

// measureKubernetes puts the load of one kube-apiserver on each member, in turn with the other server.
func (o options) measureKubernetes(ctx context.Context, c *cluster, client *clientv3.Client, results table, pass func() error) error {
	load, clients, err := c.createObjects(ctx, kubeload.Create, o.pods)
	defer closeAll(clients)
	if err != nil {
		return err
	}
	before, err := client.Get(ctx, "none")
	if err != nil {
		return err
	}
	for i, run := range []func() (kubeload.Result, error){
		func() (kubeload.Result, error) { return load.Random(ctx, quietRate, o.phase) },
		func() (kubeload.Result, error) { return load.Steady(ctx, steadyRate, o.phase) },
		func() (kubeload.Result, error) {
			result, err := load.Saturate(ctx, o.phase)
			return result, errors.Join(err, wait(ctx, removalDelay))
		},
	} {
		name := kubernetesRows[i]
		if !o.wants(name, afterLoadRow) {
			continue
		}
		rate, err := c.measurePhase(ctx, name+": ", results, pass, run)
		if err != nil {
			return err
		}
		if name == saturationRow {
			results.add(name+": requests", "/s", higherIsBetter, c.kind.name, rate)
		}
	}
	if !o.wants(afterLoadRow) {
		return c.checkWrites(ctx, load.Writes())
	}
	after, err := client.Get(ctx, "none")
	if err != nil {
		return err
	}
	results.count(afterLoadRow+": elections in all rounds", c.kind.name, after.Header.RaftTerm-before.Header.RaftTerm)
	memory, err := c.memory()
	if err != nil {
		return err
	}
	results.add(afterLoadRow+": memory of a member", "MiB", lowerIsBetter, c.kind.name, memory/float64(len(c.members)<<20))
	took, err := c.restartFollower(ctx)
	if err != nil {
		return err
	}
	results.add(afterLoadRow+": return of a killed follower", "s", lowerIsBetter, c.kind.name, took.Seconds())
	return c.checkWrites(ctx, load.Writes())
}

type creator func(ctx context.Context, clients []*clientv3.Client, pods int) (*kubeload.Load, error)

// createObjects also returns a client for each member, even with an error.
func (c *cluster) createObjects(ctx context.Context, create creator, pods int) (*kubeload.Load, []*clientv3.Client, error) {
	var clients []*clientv3.Client
	for _, endpoint := range c.endpoints() {
		client, err := connect(endpoint)
		if err != nil {
			return nil, clients, err
		}
		clients = append(clients, client)
	}
	load, err := create(ctx, clients, pods)
	return load, clients, err
}

func closeAll(clients []*clientv3.Client) {
	for _, client := range clients {
		_ = client.Close()
	}
}

// measureLists lists all Pods again and again, beside the steady load.
func (o options) measureLists(ctx context.Context, c *cluster, _ *clientv3.Client, results table, pass func() error) error {
	load, clients, err := c.createObjects(ctx, kubeload.Create, o.pods)
	defer closeAll(clients)
	if err != nil {
		return err
	}
	for _, call := range []string{"Range", "RangeStream"} {
		name := "Kubernetes, with lists by " + call + ": "
		var lists []float64
		_, err := c.measurePhase(ctx, name, results, pass, func() (kubeload.Result, error) {
			listing, stop := context.WithCancel(ctx)
			listed := make(chan error, 1)
			go func() {
				var err error
				for err == nil && listing.Err() == nil { // the last list is completed
					began := time.Now()
					err = load.ListPods(ctx, call == "RangeStream")
					lists = append(lists, time.Since(began).Seconds())
				}
				listed <- err
			}()
			result, err := load.Steady(ctx, steadyRate/2, o.phase/2)
			stop()
			return result, errors.Join(err, <-listed)
		})
		if err != nil {
			return err
		}
		results.add(name+"a list of all Pods", "s", lowerIsBetter, c.kind.name, median(lists))
	}
	return c.checkWrites(ctx, load.Writes())
}

// measurePhase returns the requests per second. Work that the members have left for later counts
// in their processor time and their writes.
func (c *cluster) measurePhase(ctx context.Context, name string, results table, pass func() error, run func() (kubeload.Result, error)) (float64, error) {
	var result kubeload.Result
	var before float64
	cpu, err := c.inTurn(ctx, pass, func() (err error) {
		if before, err = c.written(); err != nil {
			return err
		}
		if result, err = run(); err != nil {
			return err
		}
		return c.calmDown(ctx)
	})
	if err != nil {
		return 0, err
	}
	leader, err := c.leader(ctx)
	if err != nil {
		return 0, err
	}
	leads := slices.Index(c.members, leader)
	atLeader := result.EventsAt[leads]
	atFollowers := slices.Concat(slices.Delete(result.EventsAt, leads, leads+1)...)
	after, err := c.written()
	requests := float64(len(result.Requests))
	add := func(quantity, unit string, value float64) {
		results.add(name+quantity, unit, lowerIsBetter, c.kind.name, value)
	}
	add("requests, p50", "ms", quantile(result.Requests, 50))
	add("requests, p99", "ms", quantile(result.Requests, 99))
	add("put, p50", "ms", quantile(result.Puts, 50))
	add("get, p50", "ms", quantile(result.Gets, 50))
	add("watch event at the leader, p50", "ms", quantile(atLeader, 50))
	add("watch event at a follower, p50", "ms", quantile(atFollowers, 50))
	add("watch event, p99", "ms", quantile(result.Events, 99))
	add("watch event of a Lease, p99", "ms", quantile(result.LeaseEvents, 99))
	add("server CPU per request", "us", float64(cpu.Microseconds())/requests)
	add("written to disk per request", "KB", (after-before)/requests/1000)
	return requests / result.Took.Seconds(), err
}

// restartFollower returns the time from SIGKILL to the first linearizable read.
func (c *cluster) restartFollower(ctx context.Context) (time.Duration, error) {
	m, err := c.follower(ctx)
	if err != nil {
		return 0, err
	}
	return c.restart(ctx, m)
}

func (c *cluster) follower(ctx context.Context) (*member, error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return nil, err
	}
	return c.members[(slices.Index(c.members, leader)+1)%len(c.members)], nil
}

func (c *cluster) restart(ctx context.Context, m *member) (time.Duration, error) {
	began := time.Now()
	if err := m.kill(); err != nil {
		return 0, err
	}
	if err := c.run(m); err != nil {
		return 0, err
	}
	err := m.await(ctx)
	return time.Since(began), err
}

func (m *member) kill() error {
	err := m.process.Process.Kill()
	if err == nil {
		<-m.exited
	}
	return err
}
