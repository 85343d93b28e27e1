// Package cluster runs the members of a cluster as processes on this machine, on
// loopback, with a network between them that can fail.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"muster/kvserver/test/chaos/disk"
	"muster/kvserver/test/chaos/proxy"
)

// Options say what a cluster is made of.
type Options struct {
	Dir    string // for data and logs
	Binary string
	Size   int
	Flags  []string // of every member
	Token  string
	// Disks gives each member a disk that can fail.
	Disks bool
	// Simulator, unless nil, replaces Binary. It needs Disks.
	Simulator Simulator
	// Direct lets the members connect to each other without Network.
	Direct bool
	// Distance, unless nil, is that of Network.
	Distance func(proxy.Line) time.Duration
	// Notify is called with what happens to a member.
	Notify func(member, what string)
	// Exited is called when a member has ended by itself, with its last words, and
	// whether nothing was done to it that explains this.
	Exited func(member, why string, unexplained bool)
}

// Cluster is some members and the network between them.
type Cluster struct {
	Network *proxy.Network
	options Options
	host    string
	scheme  string
	names   sync.Map // by member ID
	tokens  sync.Map // by user

	mu      sync.Mutex
	members []*Member
	conns   map[string]*grpc.ClientConn // by address and user agent
	named   int
}

// Start founds a cluster in an empty directory.
func Start(options Options) (*Cluster, error) {
	flags, err := tokenFlags(options.Dir)
	if err != nil {
		return nil, err
	}
	options.Flags = slices.Concat(options.Flags, flags)
	c := &Cluster{options: options, host: host(), scheme: "http", conns: map[string]*grpc.ClientConn{}}
	c.Network = proxy.New(c.origin)
	if s := options.Simulator; s != nil {
		c.host, c.scheme, c.Network = s.Host(), s.Scheme(), proxy.New(s.Origin)
		c.Network.Sockets = s
	}
	if options.Distance != nil {
		c.Network.Distance = options.Distance
	}
	for range options.Size {
		m, err := c.newMember()
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		c.members = append(c.members, m)
	}
	for _, m := range c.members {
		m.initial = joined(c.members)
		go m.supervise()
		m.Start()
	}
	return c, nil
}

// host is a loopback address of this process alone.
func host() string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d", 100+pid>>16&31, pid>>8&255, max(1, pid&255))
}

// handedOut makes the ports of several clusters of a process differ.
var handedOut struct {
	sync.Mutex
	port int
}

// port is below those that Linux takes for outgoing connections.
func port() int {
	handedOut.Lock()
	defer handedOut.Unlock()
	handedOut.port++
	return 10000 + handedOut.port%20000
}

func (c *Cluster) newMember() (*Member, error) {
	name := fmt.Sprintf("m%d", c.named)
	c.named++
	address := func() string { return fmt.Sprintf("%s:%d", c.host, port()) }
	front := address()
	m := &Member{
		Name: name, Address: address(), cluster: c, dir: filepath.Join(c.options.Dir, name),
		listens: address(), peerURL: c.scheme + "://" + front, compresses: c.named%3 != 0,
		binary: c.options.Binary, flags: c.options.Flags, wake: make(chan struct{}, 1),
	}
	if err := os.MkdirAll(m.DataDir(), 0o700); err != nil {
		return nil, err
	}
	if c.options.Disks {
		newDisk := disk.New
		if c.Simulated() {
			newDisk = disk.NewUnmounted
		}
		var err error
		if m.Disk, err = newDisk(m.DataDir()); err != nil {
			return nil, err
		}
	}
	if c.options.Direct {
		m.listens = front
		return m, nil
	}
	return m, c.Network.Listen(name, front, m.listens)
}

// Members are those that belong to the cluster now.
func (c *Cluster) Members() []*Member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.members)
}

// Close ends all members. Their data and logs stay.
func (c *Cluster) Close() error {
	var errs []error
	for _, m := range c.Members() {
		errs = append(errs, m.retire())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	errs = append(errs, c.Network.Close())
	for _, conn := range c.conns {
		errs = append(errs, conn.Close())
	}
	return errors.Join(errs...)
}

// Dial returns a new connection to one member that never tries another. While
// the member is down requests fail at once.
func (c *Cluster) Dial(m *Member, user string) (*grpc.ClientConn, error) { return c.dial(m, user, "") }

func (c *Cluster) dial(m *Member, user, agent string) (*grpc.ClientConn, error) {
	var dialer grpc.DialOption = grpc.EmptyDialOption{}
	if c.Simulated() {
		dialer = grpc.WithContextDialer(c.options.Simulator.DialClient)
	}
	return grpc.NewClient("passthrough:///"+m.Address, dialer,
		grpc.WithPerRPCCredentials(login{c, user}), grpc.WithUserAgent(agent),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDisableRetry(),
		grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: time.Second, Backoff: backoff.Config{BaseDelay: c.Pace(retryPause), Multiplier: 1, MaxDelay: c.Pace(retryPause)}}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30)))
}

// conn is a connection for the cluster's own questions.
func (c *Cluster) conn(m *Member) (*grpc.ClientConn, error) { return c.connAs(m, "") }

// examine is conn for questions that a slow member must not relay.
func (c *Cluster) examine(m *Member) (*grpc.ClientConn, error) {
	return c.connAs(m, "muster-one-endpoint")
}

func (c *Cluster) connAs(m *Member, agent string) (*grpc.ClientConn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn, ok := c.conns[m.Address+agent]; ok {
		return conn, nil
	}
	conn, err := c.dial(m, "root", agent)
	if err == nil {
		c.conns[m.Address+agent] = conn
	}
	return conn, err
}

// Status asks a member for its status, quickly or not at all.
func (c *Cluster) Status(m *Member) (*pb.StatusResponse, error) {
	conn, err := c.conn(m)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	return pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
}

// Leader returns the member that says in the newest term that it leads, nil when
// none does.
func (c *Cluster) Leader() (leader *Member, term uint64) {
	for _, m := range c.Members() {
		status, err := c.Status(m)
		if err == nil && status.GetLeader() == status.GetHeader().GetMemberId() && status.GetRaftTerm() > term {
			leader, term = m, status.GetRaftTerm()
		}
	}
	return leader, term
}

const retryPause = 20 * time.Millisecond

// Until tries until it succeeds, and returns the last error at the deadline.
func Until(ctx context.Context, try func(context.Context) error) error {
	var last error
	for {
		attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
		err := try(attempt)
		cancel()
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // an interrupted attempt has no cause to tell
			last = err
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return last
		}
	}
}

// Healthy waits until every member answers a linearizable read, and returns the
// highest revision they told of.
func (c *Cluster) Healthy(ctx context.Context) (revision int64, err error) {
	return c.HealthyWithout(ctx, nil)
}

// HealthyWithout is Healthy for all members but one.
func (c *Cluster) HealthyWithout(ctx context.Context, absent *Member) (revision int64, err error) {
	for _, m := range c.Members() {
		if m == absent {
			continue
		}
		conn, err := c.examine(m)
		if err != nil {
			return 0, err
		}
		err = Until(ctx, func(ctx context.Context) error {
			response, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("health")})
			revision = max(revision, response.GetHeader().GetRevision())
			return err
		})
		if err != nil {
			return 0, fmt.Errorf("%s does not answer a linearizable read: %w; last line of its log: %s", m.Name, err, m.lastWords())
		}
	}
	return revision, nil
}

// Contents returns the keys with a prefix that a member holds at a revision.
func (c *Cluster) Contents(ctx context.Context, m *Member, prefix string, revision int64) (response *pb.RangeResponse, err error) {
	conn, err := c.examine(m)
	if err != nil {
		return nil, err
	}
	return response, Until(ctx, func(ctx context.Context) (err error) {
		response, err = pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte(prefix), RangeEnd: after(prefix), Revision: revision})
		return err
	})
}

// after is the first key behind all that begin with prefix.
func after(prefix string) []byte {
	end := []byte(prefix)
	end[len(end)-1]++
	return end
}

// Clear deletes all keys with a prefix.
func (c *Cluster) Clear(ctx context.Context, prefix string) error {
	members, attempts := c.Members(), 0
	return Until(ctx, func(ctx context.Context) error {
		kv, err := c.KV(members[attempts%len(members)])
		if attempts++; err != nil {
			return err
		}
		_, err = kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte(prefix), RangeEnd: after(prefix)})
		return err
	})
}

// Hashes returns the checksum of each member's history up to a revision, in the
// order of Members, all of them after the same compaction.
func (c *Cluster) Hashes(ctx context.Context, revision int64) (hashes []uint32, err error) {
	return hashes, Until(ctx, func(ctx context.Context) error {
		hashes = nil
		var compacted []int64
		for _, m := range c.Members() {
			conn, err := c.conn(m)
			if err != nil {
				return err
			}
			response, err := pb.NewMaintenanceClient(conn).HashKV(ctx, &pb.HashKVRequest{Revision: revision})
			if err != nil {
				return err
			}
			hashes = append(hashes, response.GetHash())
			compacted = append(compacted, response.GetCompactRevision())
		}
		if len(slices.Compact(compacted)) > 1 {
			return errors.New("the members have different compact revisions")
		}
		return nil
	})
}

// KV is a client of one member for requests outside of the load.
func (c *Cluster) KV(m *Member) (pb.KVClient, error) {
	conn, err := c.conn(m)
	return pb.NewKVClient(conn), err
}

// Leases is KV for leases.
func (c *Cluster) Leases(m *Member) (pb.LeaseClient, error) {
	conn, err := c.conn(m)
	return pb.NewLeaseClient(conn), err
}

// Renew renews a lease once and returns its TTL, 0 when it has ended.
func Renew(ctx context.Context, client pb.LeaseClient, id int64) (int64, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := client.LeaseKeepAlive(ctx)
	if err != nil {
		return 0, err
	}
	if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: id}); err != nil {
		return 0, err
	}
	response, err := stream.Recv()
	return response.GetTTL(), err
}
