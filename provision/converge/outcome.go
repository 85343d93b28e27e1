package converge

import (
	"context"

	"muster/provision/internal/kube"
	"muster/provision/preflight"
)

// CheckOutcome judges the cluster that apply, a move or a restore will produce, and refuses before the first change.
// It comes after FindPrograms, because it depends on the server that each host gets.
func (s *State) CheckOutcome(ctx context.Context) error {
	if err := kube.CheckRequests(ctx, s.Run); err != nil {
		return err
	}
	found := &preflight.Error{}
	s.surveyor().checkJoining(ctx, found)
	return found.OrNil()
}
