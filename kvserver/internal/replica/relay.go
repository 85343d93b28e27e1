package replica

import (
	"context"
	"net"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/internal/replica/internal/transport"
)

// Healthy returns the other voters that have just answered and are not slow, the leader first.
func (r *Replica) Healthy() (members []uint64) {
	for _, peer := range r.survey.speeds().peers {
		if peer.tells() && !peer.GetSuspect() {
			members = append(members, peer.member)
		}
	}
	if i := slices.Index(members, r.leadership.current()); i > 0 {
		members[0], members[i] = members[i], members[0]
	}
	return members
}

// DialRelay connects to the RelayListener of another member.
func (r *Replica) DialRelay(ctx context.Context, member uint64) (net.Conn, error) {
	at, err := r.locate(member)
	if err != nil {
		return nil, err
	}
	return transport.DialInTurn(ctx, at.PeerURLs, func(ctx context.Context, address string) (net.Conn, error) {
		return r.port.Dial(ctx, peerport.Relay, address, member)
	})
}

// RelayListener yields the connections on which slow members pass on the requests of their clients.
func (r *Replica) RelayListener() net.Listener { return r.port.Listener(peerport.Relay) }

// LinearizeUnless is Linearize, but returns ErrTimeout instead of waiting for the own store once
// interrupt is closed.
func (r *Replica) LinearizeUnless(ctx context.Context, interrupt <-chan struct{}) error {
	return r.whenReady(ctx, func(ctx context.Context, index readIndex) error { return r.progress.waitUnless(ctx, index, interrupt) })
}

// Ask fills in the response from the receipt of another member; see machine.Machine.Receipt. It returns false without one.
// Meanwhile it calls absentBefore with each term that the other member has reached without meeting the write.
type Ask func(ctx context.Context, id, after uint64, response proto.Message, absentBefore func(term uint64)) bool

// ProposeAsking is Propose. Once from is closed, it also accepts the response that ask gets. The own store
// may then lack the write, and the outcome has no index.
func (r *Replica) ProposeAsking(ctx context.Context, request *pb.InternalRaftRequest, from <-chan struct{}, ask Ask) (Outcome, error) {
	return r.submitBetween(ctx, 0, nil, request, nil, asking{from, ask})
}
