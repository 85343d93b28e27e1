package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"muster/kvserver/internal/base/budget"
)

// RegisterBudget adds the metrics of the memory for large responses.
func RegisterBudget(registry prometheus.Registerer, b *budget.Budget) {
	registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "muster_response_budget_bytes", Help: "Memory for large responses, above which large reads wait.",
		}, func() float64 { return float64(b.Stats().Size) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "muster_response_budget_used_bytes", Help: "Memory of the large responses that are being built or sent.",
		}, func() float64 { return float64(b.Stats().Used) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "muster_response_budget_waiting_reads", Help: "Number of large reads that wait for memory.",
		}, func() float64 { return float64(b.Stats().Waiting) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "muster_response_budget_stalled_total", Help: "Number of large responses that were dropped because their clients read too slowly.",
		}, func() float64 { return float64(b.Stats().Stalled) }),
	)
}
