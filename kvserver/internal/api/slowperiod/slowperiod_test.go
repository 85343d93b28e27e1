package slowperiod

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"muster/kvserver/report"
)

func TestPeriods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		why := reason{cause: report.SlowUnknown}
		r := New(func(time.Time) (report.SlowCause, string) { return why.cause, why.peer }, slog.New(slog.NewTextHandler(&log, nil)))
		go r.Run(t.Context())
		pass := func(d time.Duration) { <-time.After(d); synctest.Wait() }
		request := func(took time.Duration, key string) {
			pass(took)
			r.Note(Request{Began: time.Now().Add(-took), Large: key == "large", Fields: []any{"key", key}})
		}
		request(time.Second, "large")
		why = reason{report.SlowPeer, "b"}
		request(7*time.Second, "slowest")
		request(5*time.Second, "last")
		if p := r.Periods(); len(p) != 1 || !p[0].End.IsZero() {
			t.Fatalf("want one open period: %+v", p)
		}
		pass(quiet)
		if p := r.Periods()[0]; p.End.Sub(p.Begin) != 13*time.Second {
			t.Errorf("the period is %+v", p)
		}
		for _, want := range []string{`began" cause="large request" begin=`, `ended" cause=peer peer=b begin=`, "requests=3 longest=7s key=slowest"} {
			if !strings.Contains(log.String(), want) || strings.Count(log.String(), "\n") != 2 {
				t.Errorf("want two lines with %s:\n%s", want, &log)
			}
		}
		for range 2 * maxPeriods {
			request(2*quiet, "k")
		}
		if n := len(r.Periods()); n != maxPeriods {
			t.Errorf("%d periods", n)
		}
		if pass(maxAge + quiet); len(r.Periods()) != 0 {
			t.Error("periods are kept for more than a day")
		}
	})
}
