package neighbours

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

const (
	noisyPrefix = "/noisy/"
	keysPerTxn  = 100
)

// InBackground names the compaction that no client waits for.
const InBackground = "the compaction of a large deletion"

// Noisy is one kind of large work.
type Noisy struct {
	Name string
	Run  func(context.Context) error
	// Before, unless nil, prepares Run and is not measured.
	Before func(context.Context) error
}

type noise struct {
	*clientv3.Client
	keys   int
	filled int64 // the revision of the last key
}

// Prepare writes keys, at least 10,000, and returns work whose size follows from their number. Run
// it in this order.
func Prepare(ctx context.Context, client *clientv3.Client, keys int) ([]Noisy, error) {
	n := &noise{Client: client, keys: keys}
	return []Noisy{
		{Name: "a slow reader", Run: n.readSlowly}, {Name: "a storm of watches", Run: n.watchHistory}, {Name: "a snapshot", Run: n.snapshot},
		{Name: "a huge deletion", Run: n.deleteAll}, {Name: "a flood of large writes", Run: n.flood}, {Name: "a compaction", Run: n.compact},
		{Name: InBackground, Before: n.fillAndDelete, Run: n.compactInBackground},
	}, n.fill(ctx)
}

func (n *noise) fill(ctx context.Context) error {
	err := together(n.keys/keysPerTxn, 8, func(txn int) error {
		puts := make([]clientv3.Op, keysPerTxn)
		for i := range puts {
			puts[i] = clientv3.OpPut(fmt.Sprintf("%s%06d-%02d", noisyPrefix, txn, i), value(256))
		}
		_, err := n.Txn(ctx).Then(puts...).Commit()
		return err
	})
	if err == nil {
		n.filled, err = n.revision(ctx)
	}
	return err
}

func together(count, atOnce int, run func(int) error) error {
	var group errgroup.Group
	group.SetLimit(atOnce)
	for i := range count {
		group.Go(func() error { return run(i) })
	}
	return group.Wait()
}

func value(size int) string {
	random := make([]byte, size)
	_, _ = rand.Read(random) // never fails
	return string(random)
}

func (n *noise) revision(ctx context.Context) (int64, error) {
	got, err := n.Get(ctx, noisyPrefix)
	if err != nil {
		return 0, err
	}
	return got.Header.Revision, nil
}

// readSlowly asks for all keys, and leaves the response unread for 10 µs for each key.
func (n *noise) readSlowly(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := n.ActiveConnection().NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Range_FullMethodName, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return err
	}
	if err := stream.SendMsg(&pb.RangeRequest{Key: []byte(noisyPrefix), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(noisyPrefix))}); err != nil {
		return err
	}
	_, err = stream.Header()
	<-time.After(time.Duration(n.keys) * 10 * time.Microsecond)
	return err
}

// watchHistory reads the last 5,000 keys on one stream for every 1,000 keys.
func (n *noise) watchHistory(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return together(n.keys/1000, -1, func(i int) error {
		own := metadata.AppendToOutgoingContext(ctx, "stream", fmt.Sprint(i))
		return awaitRevision(ctx, n.Watch(own, noisyPrefix, clientv3.WithPrefix(), clientv3.WithRev(n.filled-5000/keysPerTxn+1)), n.filled)
	})
}

func (n *noise) snapshot(ctx context.Context) error {
	saved, err := n.SnapshotWithVersion(ctx)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, saved.Snapshot)
	return errors.Join(err, saved.Snapshot.Close())
}

func (n *noise) deleteAll(ctx context.Context) error {
	for {
		// The deletion continues after a timeout, and the next one waits for it.
		if _, err := n.Delete(ctx, noisyPrefix, clientv3.WithPrefix()); !errors.Is(err, rpctypes.ErrTimeout) {
			return err
		}
	}
}

// flood writes a megabyte for every 1,000 keys. The server may turn these writes away.
func (n *noise) flood(ctx context.Context) error {
	large := value(1_000_000)
	return together(n.keys/1000, 32, func(int) error {
		if _, err := n.Put(ctx, "/flood", large); !errors.Is(err, rpctypes.ErrTimeout) {
			return err
		}
		return nil
	})
}

func (n *noise) compact(ctx context.Context) error {
	revision, err := n.revision(ctx)
	if err == nil {
		_, err = n.Compact(ctx, revision, clientv3.WithCompactPhysical())
	}
	return err
}

func (n *noise) fillAndDelete(ctx context.Context) error {
	if err := n.fill(ctx); err != nil {
		return err
	}
	return n.deleteAll(ctx)
}

// compactInBackground does not ask for a physical compaction, like kube-apiserver. No answer tells
// when the work ends, so both servers are observed for 5 s for every 100,000 keys.
func (n *noise) compactInBackground(ctx context.Context) error {
	revision, err := n.revision(ctx)
	if err != nil {
		return err
	}
	if _, err := n.Compact(ctx, revision); err != nil {
		return err
	}
	select {
	case <-time.After(time.Duration(n.keys) * 50 * time.Microsecond):
	case <-ctx.Done():
	}
	return ctx.Err()
}
