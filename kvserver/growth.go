package kvserver

import (
	"context"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	"muster/kvserver/internal/api/growthlimit"
	"muster/kvserver/report"
)

// limitGrowth starts the guard. Without LimitGrowth or a quota it returns nil.
func (s *Server) limitGrowth(ctx context.Context) *growthlimit.Guard {
	if !s.config.LimitGrowth || s.config.quota() < 0 {
		return nil
	}
	guard, space := growthlimit.New(s.config.quota(), s.config.Logger), s.replica.Machine().Space()
	file := filepath.Join(s.config.DataDir, "growth.json")
	guard.Load(file)
	space.Observe(guard.Note)
	s.serve("growth limit", func() error { guard.Run(ctx, space, file); return nil })
	limited := prometheus.NewDesc(report.GrowthLimited, "1 for each resource whose growth is refused.", []string{"resource", "cause"}, nil)
	s.metrics.registry.MustRegister(prometheus.CollectorFunc(func(metrics chan<- prometheus.Metric) {
		for _, limit := range guard.Limits() {
			metrics <- prometheus.MustNewConstMetric(limited, prometheus.GaugeValue, 1, limit.Resource, string(limit.Cause))
		}
	}))
	return guard
}
