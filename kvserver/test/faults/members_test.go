package faults

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"

	"muster/kvserver/test/support/wait"
)

const changeTimeout = 10 * time.Second

// add adds a member, which is not started.
func (c *cluster) add(through *member, name string, learner bool) *member {
	c.t.Helper()
	m := c.NewMember(name)
	var added *pb.MemberAddResponse
	c.change(through, "add "+name, func(ctx context.Context, client pb.ClusterClient) (err error) {
		added, err = client.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{m.PeerURL}, IsLearner: learner})
		return err
	})
	var initial []string
	for _, each := range added.GetMembers() {
		name := each.GetName()
		if each.GetID() == added.GetMember().GetID() {
			name = m.Name
		}
		if name == "" {
			c.t.Fatalf("%s answered a read and is not named on the list: %v", each.GetPeerURLs(), added.GetMembers())
		}
		initial = append(initial, name+"="+each.GetPeerURLs()[0])
	}
	m.Joins = strings.Join(initial, ",")
	return m
}

// grow adds a member, starts it and waits until it answers.
func (c *cluster) grow(through *member, name string) *member {
	c.t.Helper()
	m := c.add(through, name, false)
	c.Start(m)
	c.Members = append(c.Members, m)
	c.awaitRead(m)
	return m
}

// change tries again while too few members are connected, which they are a
// moment after a fault, or while a leader is lost before it has done anything.
func (c *cluster) change(through *member, what string, do func(ctx context.Context, client pb.ClusterClient) error) {
	c.t.Helper()
	client := pb.NewClusterClient(c.dialOnce(through))
	wait.NoError(c.t, what+" through "+through.Name, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
		defer cancel()
		err := do(ctx, client)
		for _, passing := range []error{rpctypes.ErrGRPCUnhealthy, rpctypes.ErrGRPCLearnerNotReady} {
			if status.Convert(err).Message() == rpctypes.ErrorDesc(passing) {
				return err
			}
		}
		if err != nil {
			c.t.Fatalf("%s through %s: %v", what, through.Name, err)
		}
		return nil
	})
}

func (c *cluster) id(m *member) uint64 {
	c.t.Helper()
	for _, each := range c.list(c.Members[0]) {
		if each.GetName() == m.Name || slices.Contains(each.GetPeerURLs(), m.PeerURL) {
			return each.GetID()
		}
	}
	c.t.Fatalf("%s is not on the list", m.Name)
	return 0
}

func (c *cluster) list(m *member) []*pb.Member {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
	defer cancel()
	list, err := pb.NewClusterClient(c.dialOnce(m)).MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
	if err != nil {
		c.t.Fatalf("list the members through %s: %v", m.Name, err)
	}
	return list.GetMembers()
}

// remove removes a member and waits until it has stopped by itself.
func (c *cluster) remove(through, m *member) {
	c.t.Helper()
	id := c.id(m)
	c.Members = slices.DeleteFunc(c.Members, func(each *member) bool { return each == m })
	c.change(through, "remove "+m.Name, func(ctx context.Context, client pb.ClusterClient) error {
		_, err := client.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})
		return err
	})
	c.awaitRemoval(m)
}

func (c *cluster) awaitRemoval(m *member) {
	c.t.Helper()
	select {
	case <-m.Exited:
	case <-time.After(30 * time.Second):
		c.t.Fatalf("%s was removed and goes on", m.Name)
	}
	log, err := os.ReadFile(m.Log)
	if err != nil {
		c.t.Fatal(err)
	}
	if want := "error: the member has been permanently removed from the cluster"; m.Command.ProcessState.ExitCode() != 1 || !strings.Contains(string(log), want) {
		c.t.Errorf("%s exited with %v, want 1 and %q in its log", m.Name, m.Command.ProcessState, want)
	}
}

func (c *cluster) moveLeader(to *member) {
	c.t.Helper()
	id := c.id(to)
	wait.NoError(c.t, "the lead moves to "+to.Name, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
		defer cancel()
		_, err := pb.NewMaintenanceClient(c.dialOnce(c.leader(nil))).MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: id})
		return err
	})
	if leader := c.leader(nil); leader != to {
		c.t.Errorf("%s leads, want %s", leader.Name, to.Name)
	}
}

// A cluster grows from one member to five and shrinks to three; a dead member
// is replaced by a learner that is promoted, the lead moves, and the first
// member goes. The clients lose nothing, and every member lists the same.
func TestMembersChangeUnderLoad(t *testing.T) {
	c := startClusterOf(t, 1, 300*time.Millisecond)
	first := c.Members[0]
	l := startLoad(c, theSeed(t))
	for i := 1; i < 5; i++ {
		l.next(i)
		m := c.grow(c.Members[i-1], fmt.Sprintf("m%d", i))
		if i == 2 {
			l.attach(m)
		}
	}
	stays := c.Members[2]
	l.next(5)
	c.remove(first, c.Members[4])
	c.moveLeader(c.Members[3])
	l.next(6)
	c.remove(c.Members[3], c.Members[3]) // the leader, through itself

	l.next(7)
	dead := c.Members[1]
	c.Kill(dead)
	c.awaitWrite(first)
	id := c.id(dead)
	c.Members = slices.Delete(c.Members, 1, 2)
	c.change(stays, "remove "+dead.Name, func(ctx context.Context, client pb.ClusterClient) error {
		_, err := client.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})
		return err
	})
	c.Start(dead) // it comes back, and is told
	c.awaitRemoval(dead)

	l.next(8)
	learner := c.add(stays, "m5", true)
	c.Start(learner)
	c.learnerAnswers(learner)
	c.Members = append(c.Members, learner)
	id = c.id(learner)
	c.change(first, "promote "+learner.Name, func(ctx context.Context, client pb.ClusterClient) error {
		_, err := client.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: id})
		return err
	})
	c.awaitRead(learner)
	l.attach(learner)
	l.next(9)
	c.moveLeader(learner)
	c.remove(stays, first)
	// As many as the others: no single one can be waited for.
	c.Signal(learner, syscall.SIGSTOP)
	<-time.After(c.electionTimeout)
	c.Signal(learner, syscall.SIGCONT)
	c.awaitWrite(stays)
	c.MustRun()

	reference := c.list(c.Members[0])
	if len(reference) != 2 {
		t.Errorf("the members are %v, want two", reference)
	}
	for _, m := range c.Members {
		for i, each := range c.list(m) {
			if i >= len(reference) || each.String() != reference[i].String() {
				t.Errorf("%s lists %v, %s lists %v", m.Name, each, c.Members[0].Name, reference)
			}
		}
	}
	verify(t, c, l.stop())
}

// learnerAnswers waits for a serializable read of a learner, which refuses
// everything else.
func (c *cluster) learnerAnswers(m *member) {
	c.t.Helper()
	kv := pb.NewKVClient(c.dialOnce(m))
	read := func(r *pb.RangeRequest) error {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		_, err := kv.Range(ctx, r)
		return err
	}
	wait.NoError(c.t, m.Name+" answers a serializable read", func() error {
		return read(&pb.RangeRequest{Key: []byte("probe"), Serializable: true})
	})
	if err := read(&pb.RangeRequest{Key: []byte("probe")}); status.Convert(err).Message() != rpctypes.ErrorDesc(rpctypes.ErrGRPCNotSupportedForLearner) {
		c.t.Errorf("a learner answers a linearizable read: %v", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	answer, err := pb.NewMaintenanceClient(c.dialOnce(m)).Status(ctx, &pb.StatusRequest{})
	if err != nil || !answer.GetIsLearner() {
		c.t.Errorf("the status of a learner: %v, %v", answer, err)
	}
}
