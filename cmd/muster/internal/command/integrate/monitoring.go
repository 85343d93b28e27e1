package integrate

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

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/certificates"
	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/command/integrate/monitoring"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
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

// monitoringOptions has the flags of muster monitoring, and what it works with.
type monitoringOptions struct {
	io        *terminal.Streams
	prompt    *prompt.Prompter
	inventory *inventories.Loader
	runner    *operation.Runner

	runbook string
	yes     bool
}

// NewMonitoringCommand returns the command muster monitoring.
func NewMonitoringCommand(factory *cli.Factory) *cobra.Command {
	o := &monitoringOptions{io: factory.IO, prompt: factory.Prompt, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "monitoring DIR",
		Short:   "write targets and alert rules for Prometheus, and a Grafana dashboard",
		Example: "  muster monitoring ./monitoring",
		Long: `monitoring writes the scrape targets, alert rules and client certificate for
Prometheus, and a Grafana dashboard. Copy DIR to /etc/prometheus/muster, and
import dashboard.json into Grafana.

Add add-to-prometheus.yml to the configuration of Prometheus once. Run the
command and copy DIR again when the members or the backup times change, or the
certificate is due for renewal. It keeps the files that you have edited, and
writes nothing if another file has one of its names.

With the Prometheus Operator, apply prometheus-operator.yml instead, and create
the Secret muster-CLUSTER from the files in CLUSTER/ (docs/monitoring.md).

The certificate gives access only to metrics and health. etcd cannot restrict a
certificate, so with etcd Prometheus reads the metrics port
(server.metricsAddress).`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usage.Error(errors.New("monitoring needs one directory"), "pass a directory to write to")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return o.run(cmd.Context(), args[0])
		},
	}
	cmd.Flags().StringVar(&o.runbook, "runbook-url", "", "`URL` at which you publish docs/runbook.md; each alert then links to its section")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "with etcd, write server.metricsAddress to the inventory without asking")
	return cmd
}

func (o *monitoringOptions) run(ctx context.Context, dir string) error {
	if u, err := url.Parse(o.runbook); o.runbook != "" && (err != nil || u.Host == "" || strings.ContainsAny(o.runbook, "#{")) {
		return usage.Error(fmt.Errorf("invalid --runbook-url %q", o.runbook), "pass the URL of a page, such as https://example.com/runbook")
	}
	clusters, err := o.inventory.LoadAll(inventory.WithoutSSH())
	if err != nil {
		return err
	}
	if err := monitoring.Check(dir); err != nil {
		return err
	}
	for _, cluster := range clusters {
		if err := checkPrometheusPair(o.runner.Certificates(ctx, cluster), filepath.Join(dir, cluster.Name)); err != nil {
			return err
		}
	}
	if clusters, err = o.openMetricsPorts(ctx, clusters); err != nil {
		return err
	}
	var watched templates.Monitoring
	for _, cluster := range clusters {
		m, err := o.exportToPrometheus(ctx, cluster, dir, o.monitoringArgs(dir, clusters))
		if err != nil {
			return err
		}
		watched.Clusters = append(watched.Clusters, m)
	}
	result, err := monitoring.Write(dir, watched, o.runbook)
	if err != nil {
		return err
	}
	o.printMonitoring(dir, len(clusters), result)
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

func (o *monitoringOptions) printMonitoring(dir string, clusters int, result monitoring.Result) {
	except := ""
	if len(result.Changed) > 0 {
		except = ", except " + strings.Join(result.Changed, ", ")
	}
	fmt.Fprintf(o.io.Out, "wrote the files for Prometheus and Grafana to %s, for %s%s\n", dir, textfmt.Count(clusters, "cluster"), except)
	for _, name := range result.Changed {
		fmt.Fprintf(o.io.Err, "warning: kept %s, which has your changes; it no longer follows the inventory and this release\n"+
			"hint: rename it, run this command again, and carry your changes over\n", filepath.Join(dir, name))
	}
	for _, name := range result.Dropped {
		fmt.Fprintf(o.io.Err, "warning: these files no longer watch cluster %s\n"+
			"hint: if it is gone, remove the job or ScrapeConfig muster-%[1]s; otherwise select all clusters in one run\n", name)
	}
	fmt.Fprintln(o.io.Out, "next: copy the directory to /etc/prometheus/muster on the server, and reload Prometheus")
	fmt.Fprintf(o.io.Out, "once: add the entries of %s to its configuration, and import %s into Grafana\n", monitoring.Jobs,
		monitoring.Dashboard)
	fmt.Fprintf(o.io.Out, "with the Prometheus Operator: apply %s instead, as docs/monitoring.md explains\n", monitoring.Manifests)
}

// monitoringArgs returns the arguments that write the same files from any directory. A warning about
// one cluster would otherwise name a command that drops the others from the files.
func (o *monitoringOptions) monitoringArgs(dir string, clusters []*inventory.Cluster) []string {
	args := []string{"monitoring", absolute(dir)}
	if o.runbook != "" {
		args = append(args, "--runbook-url", o.runbook)
	}
	if len(clusters) == 1 {
		return args
	}
	for _, file := range o.inventory.Files {
		args = append(args, "-f", absolute(file))
	}
	return append(args, "--cluster", strings.Join(inventories.Names(clusters), ","))
}

func absolute(name string) string {
	if full, err := filepath.Abs(name); err == nil && name != inventories.StandardInput {
		return full
	}
	return name
}

// exportToPrometheus writes the certificates of a cluster, and says what its alerts cannot see.
func (o *monitoringOptions) exportToPrometheus(
	ctx context.Context, cluster *inventory.Cluster, dir string, args []string,
) (templates.MonitoredCluster, error) {
	m, store := monitored(cluster), o.runner.Certificates(ctx, cluster)
	if err := certificates.CheckExisting(cluster, store); err != nil {
		return m, err
	}
	in, err := store.Inspect(provision.CertificateSpec(cluster))
	if err != nil {
		return m, err
	}
	first := firstToEnd(in.Certificates)
	m.CertificateLifetime = first.NotAfter.Sub(first.NotBefore)
	to := pki.Destination{Dir: absolute(filepath.Join(dir, cluster.Name)), Args: args}
	if m.Cert == "" {
		err = o.exportWithoutKey(ctx, store, &m, first, to)
	} else {
		err = o.exportKey(ctx, cluster, store, to)
	}
	if err != nil {
		return m, err
	}
	if m.SnapshotEvery < 0 {
		fmt.Fprintf(o.io.Err, "warning: cluster %s has no alert for old snapshots, "+
			"because muster cannot tell when one is overdue with the schedule %q\n", cluster.Name, cluster.Backup.Schedule)
	}
	return m, nil
}

// exportKey writes the certificate with which musterd serves its metrics and its health, and nothing else.
func (o *monitoringOptions) exportKey(ctx context.Context, cluster *inventory.Cluster, store *pki.Store, to pki.Destination) error {
	pair, _, err := store.Monitoring(ctx, provision.CertificateSpec(cluster))
	if err != nil {
		return err
	}
	files := pki.ExportOf(store.Trusted(), monitoringClient, pair)
	if _, err := store.Export(to.Dir, files); err != nil {
		return fmt.Errorf("write the certificates for Prometheus: %w", err)
	}
	certificates.NoteCopy(ctx, o.io.Err, store, files, to)
	return store.ForgetRules(ctx, to)
}

// firstToEnd returns a certificate of a member.
func firstToEnd(all []pki.Certificate) (first pki.Certificate) {
	for _, c := range all {
		if c.Host != "" && !c.NotAfter.IsZero() && (first.NotAfter.IsZero() || c.NotAfter.Before(first.NotAfter)) {
			first = c
		}
	}
	return first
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
	m := templates.MonitoredCluster{Name: cluster.Name, Hosts: map[string]string{}}
	m.Etcd = !slices.ContainsFunc(cluster.Hosts, func(h inventory.Host) bool { return !runsAnotherServer(h) })
	if !needsMetricsPort(cluster) {
		pair := cluster.Name + "/" + monitoringClient
		m.CA, m.Cert, m.Key = cluster.Name+"/ca.crt", pair+".crt", pair+".key"
	}
	m.BackupEvery = cluster.Backup.Every.Duration()
	if cluster.Backup.IsScheduled() {
		m.SnapshotEvery = cmp.Or(calendar.MaxGap(cluster.Backup.Schedule), -1)
	}
	for _, h := range cluster.Hosts {
		target := net.JoinHostPort(h.ClientHost(), strconv.Itoa(h.Server.ClientPort))
		if m.Cert == "" {
			target = metricsTarget(h)
		}
		m.Targets, m.Hosts[target] = append(m.Targets, target), h.Name
	}
	return m
}
