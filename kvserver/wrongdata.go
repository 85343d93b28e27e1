package kvserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"muster/kvserver/hint"
	"muster/kvserver/internal/maintenance/comparemembers"
	"muster/kvserver/internal/maintenance/corruptcheck"
	"muster/kvserver/report"
)

// findWrongData starts the pass over all values, and with CompareMembers the comparison.
func (s *Server) findWrongData(ctx context.Context, service *comparemembers.Service) {
	store := s.replica.Machine()
	s.checker = comparemembers.New(comparemembers.Config{
		Self: s.replica.Member(), Store: store.History(), Members: store.Members, Conn: s.replica.MemberConn,
		Interval: s.config.CompactHashCheckTime, Patience: 2 * s.config.ElectionTimeout,
		OnDamage: s.alarmOfDamage, Logger: s.config.Logger, Load: s.load,
	})
	service.Answer(s.checker)
	s.serve("verification of the database", func() error { s.checker.Verify(ctx); return nil })
	s.serve("confirmation of copies", func() error { s.checker.ConfirmCopies(ctx); return nil })
	if s.config.CompareMembers {
		s.serve("check of the data", func() error { return s.recordWrongData(s.checker.Compare(ctx)) })
	}
	wrong := prometheus.NewDesc("muster_wrong_data", "1 for each member whose data is wrong; the name is empty if no majority agrees.", []string{"member"}, nil)
	verified := prometheus.NewDesc(report.StoreVerified, "End of the last pass that has read all values; 0 if none has ended.", nil, nil)
	compared := prometheus.NewDesc("muster_keys_compared_timestamp_seconds", "Last time at which another member had the same hash; 0 if none had since the start.", nil, nil)
	s.metrics.registry.MustRegister(prometheus.CollectorFunc(func(metrics chan<- prometheus.Metric) {
		for _, name := range s.checker.Differing() {
			metrics <- prometheus.MustNewConstMetric(wrong, prometheus.GaugeValue, 1, name)
		}
		metrics <- prometheus.MustNewConstMetric(verified, prometheus.GaugeValue, float64(max(0, store.History().Verified().Unix())))
		metrics <- prometheus.MustNewConstMetric(compared, prometheus.GaugeValue, float64(max(0, s.checker.Equal().Unix())))
	}))
}

// recordWrongData returns the error with which the member ends, or nil without a cause.
func (s *Server) recordWrongData(cause error) error {
	if cause == nil {
		return nil
	}
	if err := os.WriteFile(filepath.Join(s.config.DataDir, comparemembers.RecordFile), []byte(cause.Error()+"\n"), 0o600); err != nil {
		s.config.Logger.Error("cannot record that the data is wrong", "error", err)
	}
	return s.config.wrongData(cause.Error())
}

// checkAtStart runs etcd's check, and lets the comparison confirm a difference. Without its record
// the member would vote for a moment at each of its restarts.
func (s *Server) checkAtStart(ctx context.Context, checker *corruptcheck.Checker) error {
	err := checker.CheckSelf(ctx)
	if errors.Is(err, corruptcheck.ErrCorrupt) && s.config.CompareMembers {
		return cmp.Or(s.recordWrongData(s.checker.CompareOnce(ctx)), err)
	}
	return err
}

// alarmOfDamage does what etcd's periodic checks would do: their hashes read all values there.
func (s *Server) alarmOfDamage(ctx context.Context) {
	if s.config.CompareMembers || s.config.CorruptCheckTime == 0 && !s.config.CompactHashCheck {
		return
	}
	if err := s.raiseCorrupt(ctx, s.replica.Member()); err != nil && ctx.Err() == nil {
		s.config.Logger.Warn("cannot raise the alarm CORRUPT; retrying", "error", err)
	}
}

func (c *Config) wrongData(cause string) error {
	return hint.Add(report.Damaged.Wrap(fmt.Errorf("%s, and the data stays in %s", cause, c.DataDir)),
		"replace this member: run `muster replace HOST`, or run `etcdctl member remove` and `etcdctl member add` and start it with an empty data directory")
}

// refuseWrongData returns an error if the member has stopped because of its data, and still has it.
func (c *Config) refuseWrongData(hasData bool) error {
	file := filepath.Join(c.DataDir, comparemembers.RecordFile)
	cause, err := os.ReadFile(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !hasData:
		return c.forgetWrongData()
	case c.ForceNewCluster: // which can still be refused
		return nil
	}
	return c.wrongData(fmt.Sprintf("this member has stopped because of inconsistent data, says %s: %s",
		file, strings.TrimSpace(string(cause))))
}

func (c *Config) forgetWrongData() error {
	if err := os.Remove(filepath.Join(c.DataDir, comparemembers.RecordFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
