package transport

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/peerport"
	"muster/kvserver/replica/internal/raftconfig"
	"muster/kvserver/sockets"
)

// streamLayer dials raft connections through the peer port.
type streamLayer struct {
	net.Listener
	port     *peerport.Port
	outgoing *outgoing
}

func (s *streamLayer) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	member, at, err := raftconfig.ParseRoute(target)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return s.outgoing.dial(ctx, func(ctx context.Context) (net.Conn, error) {
		return DialInTurn(ctx, at.PeerURLs, func(ctx context.Context, address string) (net.Conn, error) {
			return s.port.Dial(ctx, peerport.Raft, address, member)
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
