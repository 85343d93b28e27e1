package kvserver

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"muster/kvserver/hint"
	"muster/kvserver/internal/api/slowperiod"
	"muster/kvserver/internal/metrics"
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
	condition.Clients = s.clientCerts.ByAddress(time.Now())
	condition.Unparsable = s.clientCerts.Unparsable(time.Now())
	condition.Verified = s.replica.Machine().History().Verified()
	condition.Copied = s.replica.Machine().History().UnconfirmedCopy() != 0
	condition.Undecided = slices.Contains(s.checker.Differing(), "")
	if route := s.relay.Load().Route(); route.Relays() {
		condition.RelaysTo = metrics.ID(route.Member())
	}
	if err := s.checker.Damage(); err != nil {
		condition.Damage = fmt.Sprintf("%.400s", err)
	}
	condition.CheckSkipped = oneLine(s.checker.Skipped())
	if s.backup == nil {
		return condition
	}
	if err := s.backup.Postponed(); err != nil {
		condition.BackupCheckSkipped = oneLine(err.Error())
	}
	if err := s.backup.Failure(); err != nil {
		condition.BackupError, condition.BackupHint = oneLine(err.Error()), hint.Of(err)
	}
	return condition
}

// oneLine shortens a text that may be the error page of a proxy.
func oneLine(text string) string {
	words := strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	return fmt.Sprintf("%.400s", strings.Join(words, " "))
}
