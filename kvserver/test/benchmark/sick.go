package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/benchmark/kubeload"
)

const (
	sickRate, sickPods     = 300, 2000
	sickSettle, sickLength = 5 * time.Second, 15 * time.Second
	// Each lease has its own stream, so that all members renew some.
	sickLeases, sickTTL = 12, 5
)

// sickness makes a member sick until ctx ends.
type sickness func(ctx context.Context, m *member) error

// sickSteps measures the requests of Kubernetes without a fault, and with each fault that has match in
// its name. The client has all endpoints, or only that of the sick member.
func sickSteps(ctx context.Context, dir, match string, results table) (steps []step) {
	add := func(fault string, ofLeader bool, begin sickness) {
		for _, only := range []bool{false, true} {
			name := fault + map[bool]string{false: ", all endpoints", true: ", one endpoint"}[only]
			if fault != noSickness && !strings.Contains(name, match) {
				continue
			}
			steps = append(steps, step{name, func(k kind, _ func() error) error {
				return measureSick(ctx, dir, k, name, ofLeader, only, begin, results)
			}})
		}
	}
	add(noSickness, false, func(context.Context, *member) error { return nil })
	for _, who := range []string{"leader", "follower"} {
		for _, each := range []struct {
			name  string
			begin sickness
		}{
			{"syncs of 100 ms", delayCalls("fsync,fdatasync", 100*time.Millisecond)},
			{"syncs of 500 ms", delayCalls("fsync,fdatasync", 500*time.Millisecond)},
			{"syncs of 2 s", delayCalls("fsync,fdatasync", 2*time.Second)},
			{"a frozen disk", delayCalls("fsync,fdatasync,pwrite64", 10*time.Minute)},
			{"a tenth of the processor time", starve},
		} {
			add(who+" with "+each.name, who == "leader", each.begin)
		}
	}
	return steps
}

const noSickness = "no sick member"

func measureSick(ctx context.Context, dir string, k kind, name string, ofLeader, only bool, begin sickness, results table) (err error) {
	c, err := startCluster(ctx, dir, k, 3)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.stop()) }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(c.members, func(m *member) bool { return (m == leader) == ofLeader })
	sick, endpoints := c.members[at], c.endpoints()
	if only {
		endpoints = endpoints[at : at+1]
	}
	client, err := connect(endpoints...)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	load, err := kubeload.Create(ctx, []*clientv3.Client{client}, sickPods)
	if err = errors.Join(err, c.calmDown(ctx)); err != nil {
		return err
	}
	lost, err := holdLeases(ctx, client)
	if err != nil {
		return err
	}
	seen, err := load.Endure(ctx, sickRate, sickSettle, sickLength, func() error { return begin(ctx, sick) })
	if err != nil {
		return err
	}
	results.add(name+": requests, p99", "ms", lowerIsBetter, k.name, quantile(seen.Requests, 99))
	if len(seen.Events) > 0 {
		results.add(name+": watch events, p99", "ms", lowerIsBetter, k.name, quantile(seen.Events, 99))
	}
	results.add(name+": failed requests", "", lowerIsBetter, k.name, float64(seen.Failed))
	results.add(name+": lost leases", "", lowerIsBetter, k.name, float64(len(lost)))
	results.add(name+": longest pause of writes", "s", lowerIsBetter, k.name, seen.Pause.Seconds())
	return nil
}

// holdLeases renews leases until ctx ends. The channel gets those that the client has given up.
func holdLeases(ctx context.Context, client *clientv3.Client) (<-chan clientv3.LeaseID, error) {
	var ids []clientv3.LeaseID
	for range sickLeases {
		granted, err := client.Grant(ctx, sickTTL)
		if err != nil {
			return nil, err
		}
		ids = append(ids, granted.ID)
	}
	lost := make(chan clientv3.LeaseID, len(ids))
	for _, id := range ids {
		lessor := clientv3.NewLease(client)
		context.AfterFunc(ctx, func() { _ = lessor.Close() })
		renewals, err := lessor.KeepAlive(ctx, id)
		if err != nil {
			return nil, err
		}
		<-renewals
		go func() {
			for open := true; open; {
				_, open = <-renewals
			}
			lost <- id
		}()
	}
	return lost, nil
}

// delayCalls attaches strace, which also slows the member's other system calls down a little.
func delayCalls(calls string, delay time.Duration) sickness {
	return func(ctx context.Context, m *member) error {
		strace := exec.CommandContext(ctx, "strace", "--follow-forks", "--output=/dev/null", "--attach="+strconv.Itoa(m.process.Process.Pid),
			"--trace="+calls, fmt.Sprintf("--inject=%s:delay_enter=%d", calls, delay.Microseconds()))
		messages, err := strace.StderrPipe()
		if err == nil {
			err = strace.Start()
		}
		if err != nil {
			return fmt.Errorf("start strace: %w", err)
		}
		first, _ := bufio.NewReader(messages).ReadString('\n')
		go func() { _, _ = io.Copy(io.Discard, messages); _ = strace.Wait() }()
		if !strings.Contains(first, "attached") {
			return fmt.Errorf("attach strace to %s: %s", m.name, first)
		}
		return nil
	}
}

// starve lets a member run for 10 ms in every 100 ms, like a cgroup that has used up its quota.
func starve(ctx context.Context, m *member) error {
	signal := func(s syscall.Signal, then time.Duration) error {
		return errors.Join(m.process.Process.Signal(s), wait(ctx, then))
	}
	go func() {
		for err := error(nil); err == nil; {
			err = errors.Join(signal(syscall.SIGSTOP, 90*time.Millisecond), signal(syscall.SIGCONT, 10*time.Millisecond))
		}
	}()
	return nil
}
