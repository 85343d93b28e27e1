package transport

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/sockets"
)

// streamLayer dials raft connections through the peer port.
type streamLayer struct {
	net.Listener
	port     *peerport.Port
	outgoing *outgoing
	offers   sync.Map // *offer by target
}

// offer asks Dial for a connection that carries compressed entries.
type offer struct {
	route    raft.ServerAddress
	accepted bool
}

func (s *streamLayer) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	var offered *offer
	if found, ok := s.offers.Load(target); ok {
		offered = found.(*offer)
		target = offered.route
	}
	member, at, err := raftconfig.ParseRoute(target)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return s.outgoing.dial(ctx, func(ctx context.Context) (net.Conn, error) {
		return DialInTurn(ctx, at.PeerURLs, func(ctx context.Context, address string) (conn net.Conn, err error) {
			if offered == nil {
				return s.port.Dial(ctx, peerport.Raft, address, member)
			}
			conn, offered.accepted, err = s.port.OfferCompressed(ctx, address, member)
			return conn, err
		})
	})
}

// DialInTurn tries the peer URLs one after the other, each with its share of
// the time.
func DialInTurn(ctx context.Context, peerURLs []string, dial func(ctx context.Context, address string) (net.Conn, error)) (net.Conn, error) {
	var errs []error
	for i, peerURL := range peerURLs {
		attempt, cancel := ctx, context.CancelFunc(func() {})
		if deadline, bounded := ctx.Deadline(); bounded {
			attempt, cancel = context.WithTimeout(ctx, time.Until(deadline)/time.Duration(len(peerURLs)-i))
		}
		conn, err := dial(attempt, sockets.Address(peerURL))
		cancel()
		if err == nil {
			return conn, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}
