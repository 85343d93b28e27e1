package integrate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/cmd/muster/internal/command/integrate/monitoring"
	"muster/cmd/muster/internal/inventories"
	"muster/pki"
	"muster/provision/inventory"
	"muster/templates"
)

// needsMetricsPort reports a server that gives every key of its CA access to all data.
func needsMetricsPort(cluster *inventory.Cluster) bool {
	return slices.ContainsFunc(cluster.Hosts, runsAnotherServer)
}

func metricsTarget(h inventory.Host) string {
	address := h.Server.MetricsAddress
	if address == "" || net.ParseIP(address).IsUnspecified() {
		address = h.ClientHost()
	}
	return net.JoinHostPort(address, strconv.Itoa(h.Server.MetricsPort))
}

// openMetricsPorts offers to write the missing metrics addresses, and returns the clusters as they are then.
func (o *monitoringOptions) openMetricsPorts(ctx context.Context, clusters []*inventory.Cluster) ([]*inventory.Cluster, error) {
	written := false
	for _, cluster := range clusters {
		isClosed := func(h inventory.Host) bool { return h.Server.MetricsAddress == "" }
		if !needsMetricsPort(cluster) || !slices.ContainsFunc(cluster.Hosts, isClosed) {
			continue
		}
		wrote, err := o.offerMetricsAddresses(ctx, cluster)
		if err != nil {
			return nil, err
		}
		if written = written || wrote; !wrote {
			fmt.Fprintf(o.io.Err, "warning: Prometheus cannot reach cluster %s: with etcd it gets no key, and needs the metrics port\n"+
				"hint: set server.metricsAddress in the inventory, or pass --yes to have it written; then run muster apply; %s\n",
				cluster.Name, metricsExpose)
		}
	}
	if written {
		return o.inventory.LoadAll(inventory.WithoutSSH())
	}
	return clusters, nil
}

const metricsExpose = "that port has no authentication; it serves the metrics and the health of the member, but no key or value"

func (o *monitoringOptions) offerMetricsAddresses(ctx context.Context, cluster *inventory.Cluster) (wrote bool, err error) {
	completed := inventories.WithMetricsAddresses(cluster)
	if completed == nil || !o.yes && !o.prompt.CanPrompt() {
		return false, nil
	}
	fmt.Fprintf(o.io.Err, "with etcd, Prometheus needs the metrics port of cluster %s at these addresses; %s:\n  %s\n",
		cluster.Name, metricsExpose, strings.Join(completed.Added, "\n  "))
	if !o.yes {
		if agreed, _ := o.prompt.AskYes(ctx, fmt.Sprintf("Write them to %s as server.metricsAddress? [y/N] ", cluster.File())); !agreed {
			return false, ctx.Err()
		}
	}
	if err := completed.Save(); err != nil {
		return false, err
	}
	fmt.Fprintf(o.io.Err, "wrote them to %s; run muster apply, which restarts the members one at a time\n", cluster.File())
	return true, nil
}

// unwatched has the subjects of the rules that need musterd.
const unwatched = "free disk space, the certificates of other clients, late watches, " +
	"members with other data unless they raise CORRUPT, failed uploads of snapshots (muster status has them), " +
	"and an alarm while no client writes; before etcd 3.7 also slow writes"

// exportWithoutKey gives the rules the end of the first certificate, and deletes the files of an earlier export.
func (o *monitoringOptions) exportWithoutKey(
	ctx context.Context, store *pki.Store, m *templates.MonitoredCluster, first pki.Certificate, to pki.Destination,
) error {
	for _, name := range []string{monitoringClient + ".key", monitoringClient + ".crt", "ca.crt"} {
		err := os.Remove(filepath.Join(to.Dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("delete the earlier certificates for Prometheus: %w", err)
		}
		if err == nil && name == monitoringClient+".key" {
			fmt.Fprintf(o.io.Err, "warning: Prometheus no longer gets a key for cluster %s, so its job has changed\n"+
				"hint: on the server, take the job muster-%[1]s from %s again, and delete the directory %[1]s\n", m.Name, monitoring.Jobs)
		}
	}
	if err := os.MkdirAll(filepath.Dir(to.Dir), 0o755); err != nil {
		return fmt.Errorf("write the monitoring files: %w", err)
	}
	if !m.Etcd || first.NotAfter.IsZero() {
		return nil
	}
	fmt.Fprintf(o.io.Err, "note: etcd has no metrics for these, so cluster %s has no alert and no panel for them: %s\n", m.Name, unwatched)
	m.CertificatesEnd = first.NotAfter
	if due := first.NotAfter.Add(-m.CertificateLifetime / 3); due.After(time.Now()) { // otherwise a new export would not help
		to.RenewAt = due
	}
	if err := store.NoteRules(ctx, first.Path, to); err != nil {
		fmt.Fprintf(o.io.Err, "warning: status cannot tell when the alerts have an outdated date: %v\n", err)
	}
	return nil
}
