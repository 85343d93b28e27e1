package metrics

import (
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
)

// RegisterDisk adds the size and the free space of the file system with the data directory.
func RegisterDisk(registerer prometheus.Registerer, dir string) {
	registerer.MustRegister(diskSpace{
		dir:  dir,
		size: prometheus.NewDesc("muster_disk_size_bytes", "Size of the file system with the data directory.", nil, nil),
		free: prometheus.NewDesc("muster_disk_free_bytes", "Bytes that the member can still write to that file system.", nil, nil),
	})
}

type diskSpace struct {
	dir        string
	size, free *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (d diskSpace) Describe(descs chan<- *prometheus.Desc) {
	descs <- d.size
	descs <- d.free
}

// Collect implements prometheus.Collector. A disk that cannot be asked has no values: 0 would
// mean that it is full.
func (d diskSpace) Collect(metrics chan<- prometheus.Metric) {
	usage, err := vfs.Default.GetDiskUsage(d.dir)
	if err != nil {
		return
	}
	metrics <- prometheus.MustNewConstMetric(d.size, prometheus.GaugeValue, float64(usage.TotalBytes))
	metrics <- prometheus.MustNewConstMetric(d.free, prometheus.GaugeValue, float64(usage.AvailBytes))
}
