package faults

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"muster/kvserver/test/support/processes"
	"muster/kvserver/test/support/wait"
)

// plantTags are the build tags of the bugs to plant in musterd.
var plantTags []string

// cluster is members that run as processes, and the requests that tests send to them.
type cluster struct {
	*processes.Cluster
	t               *testing.T
	electionTimeout time.Duration
}

type member = processes.Member

func startCluster(t *testing.T, electionTimeout time.Duration) *cluster {
	t.Helper()
	return startClusterOf(t, 3, electionTimeout)
}

func startClusterOf(t *testing.T, n int, electionTimeout time.Duration) *cluster {
	t.Helper()
	return startClusterWith(t, processes.Musterd(t, plantTags...), n, electionTimeout)
}

// startClusterWith runs another musterd than that of this version.
func startClusterWith(t *testing.T, binary string, n int, electionTimeout time.Duration, flags ...string) *cluster {
	t.Helper()
	flags = append([]string{
		"--initial-cluster-token", t.Name(), "--snapshot-count", "500",
		"--heartbeat-interval", fmt.Sprint(electionTimeout.Milliseconds() / 10), "--election-timeout", fmt.Sprint(electionTimeout.Milliseconds()),
	}, flags...)
	c := &cluster{processes.StartCluster(t, binary, n, flags...), t, electionTimeout}
	for _, m := range c.Members {
		c.awaitRead(m)
	}
	return c
}

// dial returns a connection to one member that never tries another.
func (c *cluster) dial(m *member) *grpc.ClientConn {
	c.t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+m.Endpoint(),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDisableRetry(), grpc.WithConnectParams(quickReconnect),
		// A request waits for a connection: one that was never sent has a known outcome.
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// leader waits until the members that answer agree on a leader other than
// besides, and returns it.
func (c *cluster) leader(besides *member) *member {
	c.t.Helper()
	var found *member
	wait.NoError(c.t, "a leader is known", func() error {
		for _, m := range c.Members {
			if m == besides {
				continue
			}
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			status, err := pb.NewMaintenanceClient(c.dialOnce(m)).Status(ctx, &pb.StatusRequest{})
			cancel()
			if err == nil && status.GetLeader() == status.GetHeader().GetMemberId() {
				found = m
				return nil
			}
		}
		return fmt.Errorf("no member says that it leads")
	})
	return found
}

var conns sync.Map // by client URL

func (c *cluster) dialOnce(m *member) *grpc.ClientConn {
	if conn, ok := conns.Load(c.t.Name() + m.ClientURL); ok {
		return conn.(*grpc.ClientConn)
	}
	conn := c.dial(m)
	conns.Store(c.t.Name()+m.ClientURL, conn)
	return conn
}

// awaitRead waits until the member answers a linearizable read.
func (c *cluster) awaitRead(m *member) {
	c.t.Helper()
	kv := pb.NewKVClient(c.dialOnce(m))
	wait.NoError(c.t, m.Name+" answers a linearizable read", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		_, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("probe")})
		return err
	})
}

// awaitWrite waits until a write through m is acknowledged.
func (c *cluster) awaitWrite(m *member) {
	c.t.Helper()
	kv := pb.NewKVClient(c.dialOnce(m))
	wait.NoError(c.t, "a write through "+m.Name+" is acknowledged", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("probe"), Value: []byte("x")})
		return err
	})
}
