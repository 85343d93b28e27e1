package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/status"
)

// change asks members other than m for a change of the member list until one has
// made it. An answer that says that it was made before counts.
func (c *Cluster) change(ctx context.Context, m *Member, made error, do func(context.Context, pb.ClusterClient) error) error {
	at := 0
	return Until(ctx, func(ctx context.Context) error {
		members := slices.DeleteFunc(c.Members(), func(each *Member) bool { return each == m })
		if len(members) == 0 {
			return errors.New("no other member runs")
		}
		at++
		conn, err := c.conn(members[at%len(members)])
		if err != nil {
			return err
		}
		err = do(ctx, pb.NewClusterClient(conn))
		if err != nil && status.Convert(err).Message() == rpctypes.ErrorDesc(made) {
			return nil
		}
		return err
	})
}

// listed returns the member's id, 0 when it is not on the list.
func (c *Cluster) listed(ctx context.Context, m *Member) (id uint64, err error) {
	return id, c.change(ctx, m, nil, func(ctx context.Context, client pb.ClusterClient) error {
		id = 0
		list, err := client.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		for _, each := range list.GetMembers() {
			if slices.Contains(each.GetPeerURLs(), m.peerURL) {
				id = each.GetID()
			}
		}
		return err
	})
}

func (c *Cluster) unlist(ctx context.Context, m *Member) error {
	id, err := c.listed(ctx, m)
	if err != nil || id == 0 {
		return err
	}
	return c.change(ctx, m, rpctypes.ErrGRPCMemberNotFound, func(ctx context.Context, client pb.ClusterClient) error {
		_, err := client.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: id})
		return err
	})
}

func (c *Cluster) list(ctx context.Context, m *Member) error {
	return c.change(ctx, m, rpctypes.ErrGRPCPeerURLExist, func(ctx context.Context, client pb.ClusterClient) error {
		_, err := client.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{m.peerURL}})
		return err
	})
}

// Replace gives a member whose data is lost a new place in the cluster, as an
// operator does. It does not run before, and runs afterwards.
func (c *Cluster) Replace(ctx context.Context, m *Member) error {
	err := c.AddAgain(ctx, m)
	if err == nil {
		m.Start()
	}
	return err
}

// AddAgain is Replace without the start.
func (c *Cluster) AddAgain(ctx context.Context, m *Member) error {
	if err := c.unlist(ctx, m); err != nil {
		return fmt.Errorf("remove %s: %w", m.Name, err)
	}
	if err := m.Wipe(); err != nil {
		return err
	}
	if err := c.list(ctx, m); err != nil {
		return fmt.Errorf("add %s again: %w", m.Name, err)
	}
	m.mu.Lock()
	m.joins, m.initial, m.refused = true, joined(c.Members()), false
	m.mu.Unlock()
	return nil
}

// Grow adds a member and starts it.
func (c *Cluster) Grow(ctx context.Context) (*Member, error) {
	m, err := c.Add(ctx)
	if err == nil {
		m.Start()
	}
	return m, err
}

// Add is Grow without the start.
func (c *Cluster) Add(ctx context.Context) (*Member, error) {
	m, err := c.newMember()
	if err != nil {
		return nil, err
	}
	m.joins, m.initial = true, joined(append(c.Members(), m))
	if err := c.list(ctx, m); err != nil {
		return nil, errors.Join(fmt.Errorf("add %s: %w", m.Name, err), m.retire())
	}
	go m.supervise()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members = append(c.members, m)
	return m, nil
}

// Shrink removes a member, which then ends.
func (c *Cluster) Shrink(ctx context.Context, m *Member) error {
	m.mu.Lock()
	m.refused = true
	m.mu.Unlock()
	if err := c.unlist(ctx, m); err != nil {
		return fmt.Errorf("remove %s: %w", m.Name, err)
	}
	c.mu.Lock()
	c.members = slices.DeleteFunc(c.members, func(each *Member) bool { return each == m })
	c.mu.Unlock()
	return m.retire()
}

// MoveLeader has the leader hand over to another member.
func (c *Cluster) MoveLeader(ctx context.Context, from, to *Member) error {
	conn, err := c.conn(from)
	if err != nil {
		return err
	}
	target, err := c.Status(to)
	if err != nil {
		return err
	}
	_, err = pb.NewMaintenanceClient(conn).MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: target.GetHeader().GetMemberId()})
	return err
}

// Defragment has a member rewrite its store.
func (c *Cluster) Defragment(ctx context.Context, m *Member) error {
	conn, err := c.conn(m)
	if err != nil {
		return err
	}
	return Until(ctx, func(context.Context) error { // on a busy machine it takes longer than one attempt may
		_, err := pb.NewMaintenanceClient(conn).Defragment(ctx, &pb.DefragmentRequest{})
		return err
	})
}

// Listening waits until other members can talk to this one.
func (m *Member) Listening(ctx context.Context) error {
	return Until(ctx, func(context.Context) error {
		conn, err := m.cluster.Network.Sockets.Dial(m.listens)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}
