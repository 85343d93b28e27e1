package templates

import (
	_ "embed" // of the alert rules
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"
)

// Monitoring is the clusters that Prometheus is to watch.
type Monitoring struct {
	Clusters []MonitoredCluster
}

// MonitoredCluster is one of them. The paths are those that Prometheus reads the
// files at, relative to its configuration.
type MonitoredCluster struct {
	Name    string
	Targets []string // host:port of the client ports, or without a Cert of the metrics ports
	// Hosts has the name of the host for each target.
	Hosts         map[string]string
	CA, Cert, Key string
	// SnapshotEvery is the longest time between two scheduled snapshots, and BackupEvery the interval of the
	// continuous backup. 0 stands for the default, and a negative SnapshotEvery for a time that is unknown.
	SnapshotEvery, BackupEvery time.Duration
	// CertificateLifetime is that of the certificates of the members; 0 for a year.
	CertificateLifetime time.Duration
	// Etcd reports a server with only the metrics of etcd. CertificatesEnd then stands in for
	// the metric that it lacks: it is the first end among the certificates of the members.
	Etcd            bool
	CertificatesEnd time.Time
}

// Jobs returns what a user adds to the configuration of a Prometheus. It stays the same when members and certificates change.
func (m Monitoring) Jobs() ([]byte, error) {
	return render("prometheus-jobs.yml.tmpl", template.FuncMap{"quote": strconv.Quote, "literal": regexp.QuoteMeta}, m)
}

// Manifests returns the objects for the Prometheus Operator: a ScrapeConfig for each cluster, the rules as a PrometheusRule,
// and the dashboard as a ConfigMap. A cluster with a Cert needs the Secret muster-NAME, which contains its three files.
func (m Monitoring) Manifests(rules, dashboard []byte) ([]byte, error) {
	funcs := template.FuncMap{"quote": strconv.Quote, "base": path.Base, "indent": indentLines}
	return render("prometheus-operator.yml.tmpl", funcs, struct {
		Clusters         []MonitoredCluster
		Rules, Dashboard string
	}{m.Clusters, string(rules), string(dashboard)})
}

func indentLines(columns int, text string) string {
	margin := strings.Repeat(" ", columns)
	return margin + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\n"+margin)
}

// AlertRules are the alert rules for musterd, with the default times of backups and certificates. See Monitoring.Alerts.
//
//go:embed alerts.yml
var AlertRules []byte

const (
	day = 24 * time.Hour
	// certificateWarning is the limit of the rule MusterCertificateExpires.
	certificateWarning = 14 * day
)

// certificateWarning is in the last sixth of a short lifetime, when a scheduled renewal has long been due.
func (c MonitoredCluster) certificateWarning() time.Duration {
	if c.CertificateLifetime == 0 {
		return certificateWarning
	}
	return min(certificateWarning, c.CertificateLifetime/6)
}

// Alerts returns AlertRules with the limits that fit each cluster, and without the rules that no server has metrics for.
func (m Monitoring) Alerts() []byte {
	rules := AlertRules
	if m.onlyEtcd() {
		rules = withoutRules(rules, musterdRules)
	}
	rules = m.limit(rules, "muster:no_snapshot_since:timestamp_seconds", func(c MonitoredCluster) time.Duration {
		if c.SnapshotEvery < 0 {
			return -1
		}
		if c.SnapshotEvery == 0 || c.SnapshotEvery == day {
			return 0
		}
		return c.SnapshotEvery + min(max(c.SnapshotEvery, 2*time.Hour), day)
	})
	rules = m.limit(rules, "muster_backup_complete_timestamp_seconds", func(c MonitoredCluster) time.Duration {
		if c.BackupEvery <= 5*time.Minute {
			return 0
		}
		return 2 * c.BackupEvery
	})
	rules = m.limit(rules, "muster_certificate_expiry_timestamp_seconds", func(c MonitoredCluster) time.Duration {
		if c.certificateWarning() == certificateWarning {
			return 0
		}
		return c.certificateWarning()
	})
	return slices.Concat(rules, m.knownEnds())
}

func (m Monitoring) onlyEtcd() bool {
	return len(m.Clusters) > 0 && !slices.ContainsFunc(m.Clusters, func(c MonitoredCluster) bool { return !c.Etcd })
}

// musterdRules need metrics that etcd lacks.
var musterdRules = []string{
	"muster:client_certificate_expiry:timestamp_seconds", "MusterWrongData", "MusterHistoriesDiffer", "MusterClusterBehindBackup",
	"MusterDiskAlmostFull", "MusterGrowthLimited", "MusterWatchDelayed", "MusterCertificateExpires", "MusterClientCertificateExpires",
	"MusterContinuousBackupDamaged", "MusterContinuousBackupBehind", "MusterBackupNotShared",
}

func withoutRules(rules []byte, names []string) []byte {
	return regexp.MustCompile(`(?m)^ {6}- (alert|record): (`+strings.Join(names, "|")+`)\n( {8}.*\n)*`).ReplaceAll(rules, nil)
}

const knownEndRules = `      - record: muster:known_certificate_expiry:timestamp_seconds
        # etcd has no metric for certificates. This is the first end among those of the members.
        expr: vector(%[2]d)
        labels: {job: "muster-%[1]s", cluster: %[1]q}
      - alert: MusterCertificateExpires
        expr: muster:known_certificate_expiry:timestamp_seconds{cluster=%[1]q} - time() < %[3]d
        labels: {severity: warning}
        annotations:
          summary: A certificate of cluster {{ $labels.cluster }} expires in {{ $value | humanizeDuration }}
          description: Run muster certs renew --cluster {{ $labels.cluster }}, then muster monitoring, and load its files into Prometheus.
          runbook: docs/runbook.md#mustercertificateexpires
`

// knownEnds has a group for each cluster with etcd, because the names of their rules are the same.
func (m Monitoring) knownEnds() (rules []byte) {
	for _, c := range m.Clusters {
		if c.Etcd && !c.CertificatesEnd.IsZero() {
			rules = fmt.Appendf(rules, "  - name: %q\n    rules:\n", "muster-"+c.Name)
			rules = fmt.Appendf(rules, knownEndRules, c.Name, c.CertificatesEnd.Unix(), c.certificateWarning()/time.Second)
		}
	}
	return rules
}

// limit gives clusters their own limit in the rule that compares a metric with one. With the limit 0 a cluster
// keeps that of the rule, and with a negative one it has no alert.
func (m Monitoring) limit(rules []byte, metric string, limitOf func(MonitoredCluster) time.Duration) []byte {
	rule := regexp.MustCompile(`expr: (.*` + metric + `\{[^}]*)(\}.* [<>] )(.*)`)
	var others, own strings.Builder
	for _, c := range m.Clusters {
		limit := limitOf(c)
		if limit != 0 {
			fmt.Fprintf(&others, ", cluster!=%q", c.Name)
		}
		if limit > 0 {
			fmt.Fprintf(&own, "\n          or ${1}, cluster=%q${2}%d", c.Name, limit/time.Second)
		}
	}
	return rule.ReplaceAll(rules, []byte("expr: ${1}"+others.String()+"${2}${3}"+own.String()))
}

var runbookSection = regexp.MustCompile(`(?m)^( +)runbook: [^#]*(#.*)$`)

// LinkRunbook gives each alert the annotation runbook_url, which pagers open. The URL is that of docs/runbook.md.
func LinkRunbook(rules []byte, url string) []byte {
	return runbookSection.ReplaceAllFunc(rules, func(line []byte) []byte {
		parts := runbookSection.FindSubmatch(line)
		return fmt.Appendf(nil, "%s\n%srunbook_url: %q", line, parts[1], url+string(parts[2]))
	})
}
