package kvserver

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"muster/kvserver/hint"
	"muster/kvserver/internal/slowperiod"
	"muster/kvserver/metrics"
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
	condition.Verified = s.replica.Machine().History().Verified()
	condition.Copied = s.replica.Machine().History().UnconfirmedCopy() != 0
	condition.Undecided = slices.Contains(s.checker.Differing(), "")
	if route := s.relay.Load().Route(); route.Relays() {
		condition.RelaysTo = metrics.ID(route.Member())
	}
	if err := s.checker.Damage(); err != nil {
		condition.Damage = fmt.Sprintf("%.400s", err)
	}
	if s.backupFailure == nil {
		return condition
	}
	if err := s.backupFailure(); err != nil {
		// The text is the store's, or an error page of a proxy.
		words := strings.FieldsFunc(err.Error(), func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
		condition.BackupError, condition.BackupHint = fmt.Sprintf("%.400s", strings.Join(words, " ")), hint.Of(err)
	}
	return condition
}
