package main

import (
	"cmp"
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/certificates"
	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision/calendar"
	"muster/provision/desired"
	"muster/provision/inventory"
	"muster/templates"
)

// monitoringClient is the name of the certificate that Prometheus uses.
const monitoringClient = "prometheus"

func newMonitoringCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "monitoring DIR",
		Short: "write a Prometheus configuration, alert rules and a Grafana dashboard",
		Long: `monitoring writes these files to DIR:

    prometheus.yml   scrapes every member of the clusters in the inventory
    alerts.yml       alerts for quorum, leader, disks, quota, certificates, backups
    dashboard.json   a dashboard for Grafana
    CLUSTER/         the CA certificate, and a client certificate for Prometheus

Copy the directory to the Prometheus server, and import dashboard.json into Grafana.
Run the command again after you have added hosts, renewed certificates or changed the
times of backups. It replaces these files.

The key of Prometheus gives access to metrics and health only. Members of older releases
refuse it, so run muster apply first. etcd cannot restrict a key: with etcd as
server.binary the key has full access, and the command warns.

Keys that older releases of this command wrote have full access. To retire them, run
muster certs rotate-ca, and then this command again.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usage.Error(errors.New("monitoring needs one directory"), "pass a directory to write to")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return a.monitoring(cmd.Context(), args[0]) },
	}
}

func (a *app) monitoring(ctx context.Context, dir string) error {
	clusters, err := a.loadInventories(inventory.WithoutSSH())
	if err != nil {
		return err
	}
	var watched templates.Monitoring
	for _, cluster := range clusters {
		store, files, err := a.monitoringFiles(ctx, cluster)
		if err != nil {
			return err
		}
		if _, err := store.Export(filepath.Join(dir, cluster.Name), files); err != nil {
			return fmt.Errorf("write the certificates for Prometheus: %w", err)
		}
		m := monitored(cluster)
		if m.SnapshotEvery < 0 {
			fmt.Fprintf(a.err, "warning: cluster %s has no alert for old snapshots, because muster cannot tell when one is overdue with the schedule %q\n", cluster.Name, cluster.Backup.Schedule)
		}
		watched.Clusters = append(watched.Clusters, m)
	}
	config, err := watched.ScrapeConfig()
	if err != nil {
		return err
	}
	dashboard, err := templates.Dashboard()
	if err != nil {
		return err
	}
	for name, content := range map[string][]byte{"prometheus.yml": config, "alerts.yml": watched.Alerts(), "dashboard.json": dashboard} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o644); err != nil {
			return fmt.Errorf("write the monitoring files: %w", err)
		}
	}
	fmt.Fprintf(a.out, "wrote prometheus.yml, alerts.yml and dashboard.json to %s, for %s\nnext: copy the directory to the Prometheus server, and import dashboard.json into Grafana\n", dir, count(len(clusters), "cluster"))
	fmt.Fprintln(a.err, "note: a key that this command wrote before muster 0.3.0 has full access; "+
		"if you have one, run muster certs rotate-ca and then this command again")
	return nil
}

// monitoringFiles returns the certificates for Prometheus, and warns where its key is not restricted.
func (a *app) monitoringFiles(ctx context.Context, cluster *inventory.Cluster) (*pki.Store, []pki.File, error) {
	store := a.certificates(ctx, cluster)
	if i := slices.IndexFunc(cluster.Hosts, runsAnotherServer); i >= 0 {
		fmt.Fprintf(a.err, "warning: the key of Prometheus can read and delete all data of cluster %s, because %s cannot restrict it\nhint: protect the key, or scrape %s/metrics on each host instead\n",
			cluster.Name, cluster.Hosts[i].Server.Binary, cluster.Hosts[i].MetricsURL())
		files, err := certificates.ClientFiles(ctx, cluster, store, monitoringClient, false)
		return store, files, err
	}
	if err := certificates.CheckExisting(cluster, store); err != nil {
		return nil, nil, err
	}
	pair, _, err := store.Monitoring(ctx, desired.Certificates(cluster))
	if err != nil {
		return nil, nil, err
	}
	bundle, _, err := store.Ensure(ctx, desired.Certificates(cluster))
	if err != nil {
		return nil, nil, err
	}
	if cluster.PKI.External {
		fmt.Fprintf(a.err, "warning: members of cluster %s that run an older release give the key of Prometheus access to all data, because your CA has signed it\nhint: run muster apply before you hand out the key\n", cluster.Name)
	}
	return store, pki.ExportOf(bundle.CA, monitoringClient, pair), nil
}

// runsAnotherServer reports whether the server of a host is known not to be musterd, or is unknown.
func runsAnotherServer(h inventory.Host) bool {
	if h.Server.Binary == "" {
		return false
	}
	program, err := buildinfo.ReadFile(h.Server.Binary)
	return err != nil || path.Base(program.Path) != "musterd"
}

func monitored(cluster *inventory.Cluster) templates.MonitoredCluster {
	m := templates.MonitoredCluster{
		Name: cluster.Name, CA: cluster.Name + "/ca.crt",
		Cert: cluster.Name + "/" + monitoringClient + ".crt", Key: cluster.Name + "/" + monitoringClient + ".key",
	}
	if b := cluster.Backup; b != nil {
		m.SnapshotEvery, m.BackupEvery = cmp.Or(calendar.MaxGap(b.Schedule), -1), b.Every.Duration()
	}
	for _, h := range cluster.Hosts {
		m.Targets = append(m.Targets, net.JoinHostPort(h.InternalAddress, strconv.Itoa(h.Server.ClientPort)))
	}
	return m
}
