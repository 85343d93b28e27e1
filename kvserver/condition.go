package kvserver

import (
	"context"

	"muster/kvserver/internal/slowperiod"
	"muster/kvserver/report"
)

func (s *Server) recordSlowPeriods(ctx context.Context) *slowperiod.Recorder {
	s.slow = slowperiod.New(s.replica.ExplainDelay, s.config.Logger)
	s.serve("slow periods", func() error { s.slow.Run(ctx); return nil })
	return s.slow
}

func (s *Server) condition() report.Condition {
	condition := s.replica.Condition()
	condition.Started, condition.SlowPeriods = s.started, s.slow.Periods()
	return condition
}
