package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/base/intake"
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

// RegisterIntake adds the metrics of the memory for requests.
func RegisterIntake(registry prometheus.Registerer, a *intake.Account) {
	registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "muster_request_budget_used_bytes", Help: "Size of the requests that are arriving, waiting or being handled.",
		}, func() float64 { return float64(a.Stats().Used) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "muster_request_budget_waiting_requests", Help: "Number of large requests that wait for memory.",
		}, func() float64 { return float64(a.Stats().Waiting) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "muster_request_budget_refused_total", Help: "Number of requests that were told to retry for lack of memory.",
		}, func() float64 { return float64(a.Stats().Refused) }),
	)
}
