package collector

import (
	"cmp"
	"context"
	"crypto/tls"

	"github.com/coreos/go-semver/semver"

	"muster/provision/etcdclient"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/etcd/connpool"
)

// Server is the program of a running member, and the size of its data.
type Server struct {
	Name    string
	Musterd bool
	// Release is that of a musterd; empty if it is unknown.
	Release string
	// Unknown says why the member may be a musterd although Musterd is false.
	Unknown string
	// Version is the etcd that the member is or stands in for; nil if it is unknown.
	Version *semver.Version
	// AgreedMinor is the minor version of the cluster. It is below that of a member during an upgrade or a downgrade.
	AgreedMinor int64
	// Size, InUse and Quota are as in etcdclient.View.
	Size, InUse, Quota int64
}

// ServerOn describes the member of a host that has answered with a view. It reads the metrics unless they are known.
func ServerOn(ctx context.Context, h Host, view etcdclient.View, metrics Reading[diagnosis.Metrics]) Server {
	if !metrics.Present() {
		metrics = ReadMetrics(ctx, h)
	}
	server := serverOf(h.Name, view, metrics)
	server.Musterd, server.Unknown = server.Musterd || h.Facts.MemberFile != "", "" // the data shows it, too
	return server
}

// ServerAt describes a member that is on no host of the inventory. Only its metrics tell musterd from etcd.
func ServerAt(ctx context.Context, from Host, config *tls.Config, name, clientURL string) Server {
	view, err := ask(ctx, through(&from), config, clientURL, func(ctx context.Context, client *connpool.Client) (etcdclient.View, error) {
		return etcdclient.Look(ctx, client.Client)
	})
	server := serverOf(name, view, metricsOf(through(&from).get(ctx, config, clientURL+"/metrics")))
	if err != nil && !server.Musterd && server.Version == nil { // the metrics alone can show a musterd
		server.Unknown = err.Error()
	}
	return server
}

func serverOf(name string, view etcdclient.View, metrics Reading[diagnosis.Metrics]) Server {
	server := Server{
		Name: name, Musterd: metrics.OrZero().Release != "", Release: metrics.OrZero().Release,
		Size: view.DBSize, InUse: view.DBInUse, Quota: cmp.Or(view.Quota, int64(metrics.OrZero().Values[diagnosis.QuotaMetric])),
	}
	if !metrics.Present() {
		server.Unknown = cmp.Or(metrics.Reason(), "it has no metrics")
	}
	if version, err := semver.NewVersion(view.Version); err == nil {
		server.Version, server.AgreedMinor = version, version.Minor
	}
	if agreed, err := semver.NewVersion(metrics.OrZero().ClusterVersion + ".0"); err == nil {
		server.AgreedMinor = agreed.Minor
	}
	return server
}
