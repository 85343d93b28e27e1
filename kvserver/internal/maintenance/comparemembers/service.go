package comparemembers

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/kvserver/hint"
	"muster/kvserver/internal/maintenance/comparemembers/comparisonpb"
	"muster/kvserver/internal/store/mvcc"
)

// Service answers the other members, once it has a Checker.
type Service struct {
	comparisonpb.UnimplementedComparisonServer
	checker atomic.Pointer[Checker]
}

// NewService registers the service.
func NewService(registrar grpc.ServiceRegistrar) *Service {
	s := &Service{}
	comparisonpb.RegisterComparisonServer(registrar, s)
	return s
}

// Answer gives the service its Checker.
func (s *Service) Answer(c *Checker) { s.checker.Store(c) }

var errStarting = status.Error(codes.Unavailable, "the member is starting")

// lagPoll is when a member that lags first looks again whether it has reached a revision. The pause doubles.
const lagPoll = 20 * time.Millisecond

// Hash implements comparisonpb.ComparisonServer.
func (s *Service) Hash(ctx context.Context, r *comparisonpb.HashRequest) (*comparisonpb.HashResponse, error) {
	c := s.checker.Load()
	if c == nil {
		return nil, errStarting
	}
	if damage := c.Damage(); damage != nil {
		return nil, status.Error(codes.DataLoss, hint.Line(damage))
	}
	deadline := time.Now().Add(c.config.Patience)
	for pause := lagPoll; ; pause = min(2*pause, time.Until(deadline)) {
		hash, copied, err := c.hash(ctx, r.GetRevision())
		switch {
		case err == nil:
			return &comparisonpb.HashResponse{Hashed: copied == 0, HashedCopy: copied != 0, Hash: hash.Hash, CompactRevision: hash.Compacted}, nil
		case errors.Is(err, mvcc.ErrFutureRev) && time.Now().Before(deadline) && wait(ctx, pause):
		case errors.Is(err, mvcc.ErrFutureRev), errors.Is(err, mvcc.ErrCompacted):
			return &comparisonpb.HashResponse{}, nil
		default:
			return nil, status.Error(codes.Unavailable, hint.Line(err))
		}
	}
}

// Stops implements comparisonpb.ComparisonServer.
func (s *Service) Stops(_ context.Context, r *comparisonpb.StopsRequest) (*comparisonpb.StopsResponse, error) {
	c := s.checker.Load()
	if c == nil {
		return nil, errStarting
	}
	for _, m := range c.config.Members() {
		if m.ID == r.GetMember() {
			c.note(m.ID, true)
			c.note(0, false)
			c.config.Logger.Error("another member stops because its data is wrong", "member", m.Name)
		}
	}
	return &comparisonpb.StopsResponse{}, nil
}
