package main

import (
	"cmp"
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/certificates"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/monitoring"
	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/inventory/calendar"
	"muster/templates"
)

// monitoringClient is the name of the certificate that Prometheus uses.
const monitoringClient = "prometheus"

func newMonitoringCommand(a *app) *cobra.Command {
	var runbook string
	cmd := &cobra.Command{
		Use:     "monitoring DIR",
		Short:   "write targets and alert rules for Prometheus, and a Grafana dashboard",
		Example: "  muster monitoring ./monitoring",
		Long: `monitoring writes these files to DIR:

    add-to-prometheus.yml   what you add to the configuration of your server, once
    muster-targets.json     the members of the clusters in the inventory
    alerts.yml              alerts for quorum, leader, disks, quota, certificates, backups
    CLUSTER/                the CA certificate, and a client certificate for Prometheus
    dashboard.json          a dashboard for Grafana

Copy the directory to /etc/prometheus/muster on the Prometheus server, and
import dashboard.json into Grafana. Run the command and copy the files again after you
have changed the members or the times of backups, and when status or certs renew says
that its certificate is due.

It replaces only files that are as muster has written them. It keeps those that you
have changed. If another file of yours has one of these names, it writes nothing.

The key of Prometheus gives access to metrics and health only. etcd cannot restrict a
key: with etcd as server.binary the key has full access, and the command warns.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usage.Error(errors.New("monitoring needs one directory"), "pass a directory to write to")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return a.monitoring(cmd.Context(), args[0], runbook) },
	}
	cmd.Flags().StringVar(&runbook, "runbook-url", "", "`URL` at which you publish docs/runbook.md; each alert then links to its section")
	return cmd
}

func (a *app) monitoring(ctx context.Context, dir, runbook string) error {
	if u, err := url.Parse(runbook); runbook != "" && (err != nil || u.Host == "" || strings.ContainsAny(runbook, "#{")) {
		return usage.Error(fmt.Errorf("invalid --runbook-url %q", runbook), "pass the URL of a page, such as https://example.com/runbook")
	}
	clusters, err := a.loadInventories(inventory.WithoutSSH())
	if err != nil {
		return err
	}
	if err := monitoring.Check(dir); err != nil {
		return err
	}
	for _, cluster := range clusters {
		if err := checkPrometheusPair(a.certificates(ctx, cluster), filepath.Join(dir, cluster.Name)); err != nil {
			return err
		}
	}
	var watched templates.Monitoring
	for _, cluster := range clusters {
		m, err := a.exportToPrometheus(ctx, cluster, dir, a.monitoringArgs(dir, runbook, clusters))
		if err != nil {
			return err
		}
		watched.Clusters = append(watched.Clusters, m)
	}
	result, err := monitoring.Write(dir, watched, runbook)
	if err != nil {
		return err
	}
	a.printMonitoring(dir, len(clusters), result)
	return nil
}

// checkPrometheusPair refuses a directory with certificates or a key from elsewhere. A key goes with its certificate.
func checkPrometheusPair(store *pki.Store, dir string) error {
	cert, key := filepath.Join(dir, monitoringClient+".crt"), filepath.Join(dir, monitoringClient+".key")
	for _, file := range []string{filepath.Join(dir, "ca.crt"), cert} {
		text, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) {
			if _, err := os.Lstat(key); err == nil && file == cert {
				return monitoring.Taken(key)
			}
			continue
		}
		ours := false
		if err == nil {
			ours, err = store.Ours(text)
		}
		if err != nil {
			return hint.Add(fmt.Errorf("no file was written: %w", err), "correct that, or pass another directory")
		}
		if !ours {
			return hint.Add(fmt.Errorf("no file was written, because %s is not from this cluster's CA", file),
				"pass another directory, or move "+dir+" away")
		}
	}
	return nil
}

func (a *app) printMonitoring(dir string, clusters int, result monitoring.Result) {
	except := ""
	if len(result.Changed) > 0 {
		except = ", except " + strings.Join(result.Changed, ", ")
	}
	fmt.Fprintf(a.out, "wrote the files for Prometheus and Grafana to %s, for %s%s\n", dir, count(clusters, "cluster"), except)
	for _, name := range result.Changed {
		fmt.Fprintf(a.err, "warning: kept %s, which has your changes; it no longer follows the inventory and this release\n"+
			"hint: rename it, run this command again, and carry your changes over\n", filepath.Join(dir, name))
	}
	for _, name := range result.Dropped {
		fmt.Fprintf(a.err, "warning: these files no longer watch cluster %s\n"+
			"hint: if it is gone, remove the job muster-%[1]s from Prometheus; otherwise select all clusters in one run\n", name)
	}
	fmt.Fprintln(a.out, "next: copy the directory to /etc/prometheus/muster on the server, and reload Prometheus")
	fmt.Fprintf(a.out, "once: add the entries of %s to its configuration, and import %s into Grafana\n", monitoring.Jobs, monitoring.Dashboard)
}

// monitoringArgs returns the arguments that write the same files from any directory. A warning about
// one cluster would otherwise name a command that drops the others from the files.
func (a *app) monitoringArgs(dir, runbook string, clusters []*inventory.Cluster) []string {
	args := []string{"monitoring", absolute(dir)}
	if runbook != "" {
		args = append(args, "--runbook-url", runbook)
	}
	if len(clusters) == 1 {
		return args
	}
	for _, file := range a.files {
		args = append(args, "-f", absolute(file))
	}
	return append(args, "--cluster", strings.Join(inventories.Names(clusters), ","))
}

func absolute(name string) string {
	if full, err := filepath.Abs(name); err == nil && name != standardInput {
		return full
	}
	return name
}

// exportToPrometheus writes the certificates of a cluster, and says what its alerts cannot see.
func (a *app) exportToPrometheus(
	ctx context.Context, cluster *inventory.Cluster, dir string, args []string,
) (templates.MonitoredCluster, error) {
	m := monitored(cluster)
	store, files, err := a.monitoringFiles(ctx, cluster)
	if err != nil {
		return m, err
	}
	in, err := store.Inspect(provision.CertificateSpec(cluster))
	if err != nil {
		return m, err
	}
	to := pki.Destination{Dir: absolute(filepath.Join(dir, cluster.Name)), Args: args}
	if _, err := store.Export(to.Dir, files); err != nil {
		return m, fmt.Errorf("write the certificates for Prometheus: %w", err)
	}
	first := firstToEnd(in.Certificates, m.Etcd)
	m.CertificateLifetime = first.NotAfter.Sub(first.NotBefore)
	if m.Etcd {
		m.CertificatesEnd = first.NotAfter
		if due := first.NotAfter.Add(-m.CertificateLifetime / 3); due.After(time.Now()) { // otherwise a new export would not help
			to.RenewAt = due
		}
		fmt.Fprintf(a.err, "note: etcd has no metrics for these, so cluster %s has no alert and no panel for them: %s\n", cluster.Name, unwatched)
	}
	a.noteCopy(ctx, store, files, to)
	if m.SnapshotEvery < 0 {
		fmt.Fprintf(a.err, "warning: cluster %s has no alert for old snapshots, "+
			"because muster cannot tell when one is overdue with the schedule %q\n", cluster.Name, cluster.Backup.Schedule)
	}
	return m, nil
}

// unwatched has the subjects of the rules that need musterd.
const unwatched = "free disk space, the certificates of other clients, late watches, " +
	"members with other data unless they raise CORRUPT, failed uploads of snapshots (muster status has them), " +
	"and an alarm while no client writes; before etcd 3.7 also slow writes"

// firstToEnd returns a certificate of a member, or with etcd also that of Prometheus.
func firstToEnd(all []pki.Certificate, etcd bool) (first pki.Certificate) {
	for _, c := range all {
		counts := c.Host != "" || etcd && c.Path == "clients/"+monitoringClient+".crt"
		if counts && !c.NotAfter.IsZero() && (first.NotAfter.IsZero() || c.NotAfter.Before(first.NotAfter)) {
			first = c
		}
	}
	return first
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
	pair, _, err := store.Monitoring(ctx, provision.CertificateSpec(cluster))
	if err != nil {
		return nil, nil, err
	}
	return store, pki.ExportOf(store.Trusted(), monitoringClient, pair), nil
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
		Hosts: map[string]string{}, Etcd: !slices.ContainsFunc(cluster.Hosts, func(h inventory.Host) bool { return !runsAnotherServer(h) }),
	}
	if b := cluster.Backup; b != nil {
		m.SnapshotEvery, m.BackupEvery = cmp.Or(calendar.MaxGap(b.Schedule), -1), b.Every.Duration()
	}
	for _, h := range cluster.Hosts {
		target := net.JoinHostPort(h.ClientHost(), strconv.Itoa(h.Server.ClientPort))
		m.Targets, m.Hosts[target] = append(m.Targets, target), h.Name
	}
	return m
}
