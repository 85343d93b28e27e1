package restore

import (
	"context"
	"fmt"
	"time"

	"muster/provision/internal/engine"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/service"
)

// downtime is the time in which no member serves.
type downtime struct {
	*engine.Run
	members  *membership.Cluster
	plan     *restorePlan
	replaced *replaced

	stopped time.Time // when this run began to stop the members
}

func (s *downtime) stopMembers(ctx context.Context) error {
	s.stopped = time.Now()
	return s.On(s.plan.due(), func(h *engine.Host) error { return service.Stop(ctx, h) })
}

// startAgain ends the pause of a restore that has replaced no data.
func (s *downtime) startAgain(ctx context.Context, hosts []*engine.Host) {
	s.Report(engine.Note, "stop", "", "no data was replaced; starting the members again")
	if err := s.On(hosts, func(h *engine.Host) error { return service.Start(ctx, h) }); err != nil {
		s.Report(engine.Warning, "stop", "", fmt.Sprintf("members may still be stopped (%v); run muster status", err))
	}
}

// awaitService waits for the new members, and says when they serve.
func (s *downtime) awaitService(ctx context.Context) error {
	if err := s.members.AwaitReady(ctx); err != nil {
		return err
	}
	text := "clients can write again"
	if s.replaced.live && !s.plan.course().Inherits {
		text += fmt.Sprintf(", after a pause of %v", time.Since(s.stopped).Round(100*time.Millisecond))
	}
	s.Report(engine.Note, "ready", "", text+"; the remaining steps do not interrupt the members")
	return nil
}
