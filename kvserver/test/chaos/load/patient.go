package load

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/history"
)

const (
	// patientInterval is how often each member is sent a read by somebody who does
	// not look whether it answers.
	patientInterval = 20 * time.Millisecond
	patience        = 8 * time.Second
	patientConns    = 8
)

// readPatiently sends reads to every member at a steady pace and waits long for
// each answer. A member that was stopped finds them when it goes on, from a time
// at which another leader has acknowledged newer writes.
func (l *Load) readPatiently() {
	conns := make([]*connections, patientConns)
	for i := range conns {
		conns[i] = &connections{cluster: l.cluster, open: map[string]*grpc.ClientConn{}}
		defer conns[i].close()
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for n := 0; l.ctx.Err() == nil; n++ {
		pause(l.ctx, l.cluster.Pace(patientInterval))
		for _, m := range l.cluster.Members() {
			conn, err := conns[n%patientConns].to(m)
			if err != nil {
				continue
			}
			l.patient.Go(func() { l.readOnce(ctx, conn, m, n) })
		}
	}
	done := make(chan struct{})
	go func() { l.patient.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(requestTimeout):
		cancel() // nobody is stopped any more, so these were lost
		<-done
	}
}

func (l *Load) readOnce(ctx context.Context, conn *grpc.ClientConn, m *cluster.Member, n int) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	o := &history.Operation{
		Client: clients + 1, Member: m.Name, Call: l.history.Now(),
		Key: fmt.Sprintf("%sg%d/%d", l.history.Prefix, n%groups, n/groups%history.GroupSize),
	}
	if request(ctx, pb.NewKVClient(conn), o) == nil {
		o.Return, o.Answered = l.history.Now(), true
		l.history.Add(o)
	}
}
