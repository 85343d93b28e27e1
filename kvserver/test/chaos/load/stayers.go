package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/history"
)

const guestInterval = 50 * time.Millisecond

// stay is a client with one endpoint. The revisions that it sees must never go back.
func (l *Load) stay(m *cluster.Member, id int) {
	conn, err := l.cluster.Dial(m, "root")
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	w := &worker{
		Load: l, client: clients + 2 + id, name: fmt.Sprint("only", id), modified: map[string]int64{},
		random: rand.New(rand.NewPCG(l.seed, 2000+uint64(id))),
	}
	for seen := int64(0); l.ctx.Err() == nil; pause(l.ctx, l.cluster.Pace(failurePause)) {
		o := w.choose()
		o.Member, o.Serializable = m.Name, o.Kind == history.Get && w.random.IntN(2) == 0
		if w.do(pb.NewKVClient(conn), o) != nil {
			continue
		}
		if o.Revision < seen {
			l.violate("revision went back", "a client of only %s saw revision %d after %d", m.Name, o.Revision, seen)
			return
		}
		seen = o.Revision
	}
}

// visit is a client with one endpoint that has few rights, and must get exactly those.
func (l *Load) visit(m *cluster.Member) {
	conn, err := l.cluster.Dial(m, "guest")
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	read := func(key string) error {
		ctx, cancel := context.WithTimeout(l.ctx, requestTimeout)
		defer cancel()
		_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte(key)})
		return err
	}
	for ; l.ctx.Err() == nil; pause(l.ctx, l.cluster.Pace(guestInterval)) {
		if err := read(cluster.GuestKey); errors.Is(err, rpctypes.ErrGRPCPermissionDenied) || errors.Is(err, rpctypes.ErrGRPCUserEmpty) {
			l.violate("wrong identity", "%s refused a user its own key: %v", m.Name, err)
			return
		}
		if read("other") == nil {
			l.violate("wrong identity", "%s let a user read a key without the right", m.Name)
			return
		}
	}
}
