package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

const (
	// downTime is the shortest absence of a leader.
	downTime = 1500 * time.Millisecond
	lossTime = time.Second
	// recoverTimeout bounds the wait for a cluster after a fault.
	recoverTimeout = time.Minute

	losses, removals = 30, 5
)

// The rows of the part outages.
const killedRow, silentRow, allKilledRow = "the leader is killed", "the leader's host goes silent", "all members are killed and started"

var outageRows = []string{killedRow, silentRow, allKilledRow}

// onNetwork runs a measurement on three members that are not started yet, each with its own network.
func onNetwork(ctx context.Context, dir string, kind kind, measure func(*cluster, *network) error) (err error) {
	n, err := newNetwork(ctx, 3)
	if err != nil {
		return fmt.Errorf("create a network for each member (this needs root, ip and iptables): %w", err)
	}
	defer func() { err = errors.Join(err, n.close()) }()
	c, err := newCluster(dir, kind, n.places)
	if err != nil {
		return err
	}
	return errors.Join(measure(c, n), c.stop())
}

// measureOutages measures how long three members take no writes after a fault.
func (o options) measureOutages(ctx context.Context, t tools, kind kind, results table) error {
	return onNetwork(ctx, t.dir, kind, func(c *cluster, n *network) error {
		if err := c.start(ctx); err != nil {
			return err
		}
		l, err := startWriters(c.endpoints())
		if err != nil {
			return err
		}
		defer l.stop()
		kill := func(m *member) (func() error, error) {
			return func() error { <-m.exited; return c.run(m) }, m.process.Process.Kill()
		}
		silence := func(m *member) (func() error, error) { return n.lose(ctx, slices.Index(c.members, m), 1) }
		for i, cause := range []func() error{
			func() error { return c.loseLeader(ctx, l, kill) },
			func() error { return c.loseLeader(ctx, l, silence) },
			func() error { return errors.Join(c.signal(syscall.SIGKILL), c.start(ctx), l.awaitWrite(ctx)) },
		} {
			if !o.wants(outageRows[i]) {
				continue
			}
			var pauses []float64
			for range o.kills {
				if err := l.awaitWrite(ctx); err != nil {
					return err
				}
				at := time.Now()
				if err := cause(); err != nil {
					return err
				}
				pauses = append(pauses, l.pause(at).Seconds())
			}
			results.add(outageRows[i]+": pause of writes", "s", lowerIsBetter, kind.name, median(pauses))
		}
		return nil
	})
}

// measureFaults measures what the clients of three members see of rarer faults.
func measureFaults(ctx context.Context, t tools, kind kind, results table) error {
	return onNetwork(ctx, t.dir, kind, func(c *cluster, n *network) error {
		ended, err := c.startWatched(ctx)
		if err != nil {
			return err
		}
		results.add("cluster starting: watches that end with \"no leader\"", "", lowerIsBetter, kind.name, float64(ended))
		l, err := startWriters(c.endpoints())
		if err != nil {
			return err
		}
		err = c.losePackets(ctx, n, results)
		if l.stop(); err != nil {
			return err
		}
		return c.removeLeaders(ctx, results)
	})
}

// startWatched starts the members and counts the watches that end because there is no leader.
// The watches begin when the members accept connections, like those of a kube-apiserver.
func (c *cluster) startWatched(ctx context.Context) (ended int64, err error) {
	watching, stop := context.WithCancel(clientv3.WithRequireLeader(ctx))
	var count atomic.Int64
	var watches sync.WaitGroup
	defer func() {
		stop()
		watches.Wait()
		ended = count.Load()
	}()
	for _, endpoint := range c.endpoints() {
		client, err := connect(endpoint)
		if err != nil {
			return 0, err
		}
		watches.Go(func() {
			defer func() { _ = client.Close() }()
			for watching.Err() == nil {
				for answer := range client.Watch(watching, "key") {
					if err := answer.Err(); err != nil && strings.Contains(err.Error(), "no leader") {
						count.Add(1)
					}
				}
			}
		})
	}
	return 0, c.start(ctx)
}

// outage makes a member unavailable until end is called.
type outage func(*member) (end func() error, err error)

// loseLeader takes the leader away, and brings it back when the others accept writes.
func (c *cluster) loseLeader(ctx context.Context, l *writers, begin outage) error {
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}
	end, err := begin(leader)
	if err != nil {
		return err
	}
	return errors.Join(wait(ctx, downTime), l.awaitWrite(ctx), end(), awaitRead(ctx, leader.clientURL))
}

// losePackets measures how soon every member answers after half of the packets of one were lost.
func (c *cluster) losePackets(ctx context.Context, n *network, results table) error {
	for i := range losses {
		end, err := n.lose(ctx, i%len(c.members), 0.5)
		if err != nil {
			return err
		}
		if err := errors.Join(wait(ctx, lossTime), end()); err != nil {
			return err
		}
		at := time.Now()
		for _, endpoint := range c.endpoints() {
			if err := awaitRead(ctx, endpoint); err != nil {
				return err
			}
		}
		results.add("half of a member's packets lost for 1 s: until all members answer, median", "s", lowerIsBetter, c.kind.name, time.Since(at).Seconds())
	}
	return nil
}

// removeLeaders removes the leader through a follower, each time in a new cluster.
func (c *cluster) removeLeaders(ctx context.Context, results table) error {
	for range removals {
		if err := errors.Join(c.stop(), c.start(ctx)); err != nil {
			return err
		}
		leader, err := c.leader(ctx)
		if err != nil {
			return err
		}
		through := c.members[rand.IntN(len(c.members))]
		for through == leader {
			through = c.members[rand.IntN(len(c.members))]
		}
		removed, err := through.remove(ctx, leader)
		if err != nil {
			return err
		}
		value := 0.0
		if removed {
			value = 1
		}
		results.add("leader removed through a follower, of 1", "", higherIsBetter, c.kind.name, value)
	}
	return nil
}

// remove reports whether one request removes another member.
func (m *member) remove(ctx context.Context, other *member) (bool, error) {
	client, err := connect(m.clientURL)
	if err != nil {
		return false, err
	}
	defer func() { _ = client.Close() }()
	status, err := client.Status(ctx, other.clientURL)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	_, refused := client.MemberRemove(ctx, status.Header.MemberId)
	for errors.Is(refused, rpctypes.ErrUnhealthy) && ctx.Err() == nil { // etcd wants members that have been connected for 5 s
		_ = wait(ctx, 100*time.Millisecond) // the loop ends with ctx
		_, refused = client.MemberRemove(ctx, status.Header.MemberId)
	}
	left, err := client.MemberList(ctx)
	if err != nil {
		return false, err
	}
	listed := slices.ContainsFunc(left.Members, func(each *etcdserverpb.Member) bool { return each.ID == status.Header.MemberId })
	return refused == nil && !listed, nil
}

func (c *cluster) leader(ctx context.Context) (*member, error) {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	for ctx.Err() == nil {
		endpoints, _, err := c.leaderAndFollower(ctx)
		if err != nil {
			continue // an election is in progress
		}
		for _, m := range c.members {
			if strings.HasSuffix(m.clientURL, "/"+endpoints[0]) {
				return m, nil
			}
		}
	}
	return nil, errors.New("no member is the leader")
}

// reconnect replaces gRPC's pause of 1 s after a refused connection, which would be longer than
// many faults.
var reconnect = grpc.ConnectParams{
	MinConnectTimeout: time.Second,
	Backoff:           backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1, MaxDelay: 20 * time.Millisecond},
}

func connect(endpoints ...string) (*clientv3.Client, error) {
	return connectWith(endpoints, grpc.WithConnectParams(reconnect))
}

func connectWith(endpoints []string, options ...grpc.DialOption) (*clientv3.Client, error) {
	id, err := theIdentity()
	if err != nil {
		return nil, err
	}
	return clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: id.client, Logger: zap.NewNop(), DialOptions: options})
}

// awaitRead returns when a member has answered a linearizable read.
func awaitRead(ctx context.Context, endpoint string) error {
	client, err := connect(endpoint)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	for {
		attempt, end := context.WithTimeout(ctx, attemptTimeout)
		_, err := client.Get(attempt, "key")
		end()
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}
