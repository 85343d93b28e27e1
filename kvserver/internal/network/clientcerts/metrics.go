package clientcerts

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func describe(kind, help string) *prometheus.Desc {
	return prometheus.NewDesc("muster_client_certificate_"+kind+"_timestamp_seconds", help, []string{"client"}, nil)
}

var (
	expiry = describe("expiry", "Time at which the first certificate expires that a client with this name presents.")
	start  = describe("start", "Time from which that certificate is valid.")
	seen   = describe("seen", "Time at which its client last had a connection.")
)

// Describe implements prometheus.Collector.
func (c *Clients) Describe(descs chan<- *prometheus.Desc) {
	descs <- expiry
	descs <- start
	descs <- seen
}

// Collect implements prometheus.Collector.
func (c *Clients) Collect(metrics chan<- prometheus.Metric) {
	for _, cert := range c.Earliest(time.Now()) {
		for desc, at := range map[*prometheus.Desc]time.Time{expiry: cert.End, start: cert.Begin, seen: cert.Seen} {
			metrics <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(at.Unix()), cert.Name)
		}
	}
}
