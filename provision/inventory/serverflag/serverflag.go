// Package serverflag checks flags of musterd on the workstation, before a host is
// contacted. It does not import the server: a test compares its answers with those of
// the program.
package serverflag

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/agext/levenshtein"
)

// Problem is a reason for musterd to refuse a flag.
type Problem struct {
	Flag string // without dashes
	Text string
	Hint string
}

// Check returns the problem of one flag. The name has no dashes. Files on the host are
// not checked.
func Check(name, value string) (Problem, bool) {
	accepts, known := table()[name]
	if !known {
		return Problem{name, "is not a flag of musterd", similar(name)}, true
	}
	if hint := accepts(value); hint != "" {
		return Problem{name, fmt.Sprintf("%q is not a valid value", value), hint}, true
	}
	return Problem{}, false
}

// similar returns a hint for an unknown name.
func similar(name string) string {
	nearest, distance := "", len(name)/2+1
	for _, known := range slices.Sorted(maps.Keys(table())) {
		if d := levenshtein.Distance(name, known, nil); d < distance {
			nearest, distance = known, d
		}
	}
	if nearest == "" {
		return "remove it; musterd --help lists all flags"
	}
	return "did you mean " + nearest + "?"
}

// table returns what each flag accepts, by name.
func table() map[string]func(value string) (hint string) {
	all := map[string]func(string) string{}
	for _, kind := range []struct {
		accepts func(string) string
		names   string
	}{
		{anything, `name data-dir wal-dir restore-snapshot restore-id restore-replaces backup-to backup-endpoint backup-credentials backup-recipient
			backup-ca backup-region backup-addressing backup-proxy initial-cluster initial-cluster-token config-file
			discovery-token discovery-endpoints discovery-cert discovery-key discovery-cacert discovery-user discovery-password discovery-srv discovery-srv-name discovery-proxy
			auto-compaction-retention auth-token cipher-suites cors host-whitelist
			cert-file key-file client-cert-file client-key-file client-crl-file client-cert-allowed-hostname trusted-ca-file
			peer-cert-file peer-key-file peer-client-cert-file peer-client-key-file peer-crl-file peer-cert-allowed-cn peer-cert-allowed-hostname peer-trusted-ca-file
			log-outputs log-output log-rotation-config-json log-package-levels
			distributed-tracing-address distributed-tracing-service-name distributed-tracing-instance-id
			experimental-distributed-tracing-address experimental-distributed-tracing-service-name experimental-distributed-tracing-instance-id experimental-enable-v2v3
			cluster-active-size cluster-remove-delay cluster-sync-interval config force max-result-buffer max-retry-attempts
			peer-heartbeat-interval peer-election-timeout retry-interval snapshot v vv test.coverprofile test.outputdir`},
		{boolean, `initial-election-tick-advance memory-mlock experimental-memory-mlock socket-reuse-port socket-reuse-address
			enable-grpc-gateway auto-disarm-nospace compact-near-quota
			hand-over-when-slow redirect-when-slow compare-members limit-growth compress-raft-log
			discovery-insecure-transport discovery-insecure-skip-tls-verify strict-reconfig-check pre-vote client-cert-auth auto-tls peer-client-cert-auth peer-auto-tls
			peer-skip-client-san-verification experimental-peer-skip-client-san-verification enable-pprof enable-log-rotation
			enable-distributed-tracing experimental-enable-distributed-tracing force-new-cluster unsafe-no-fsync version check-start enable-v2 debug
			experimental-initial-corrupt-check experimental-compact-hash-check-enabled experimental-enable-lease-checkpoint experimental-enable-lease-checkpoint-persist
			experimental-stop-grpc-service-on-defrag experimental-txn-mode-write-with-shared-buffer experimental-set-member-localaddr`},
		{whole(64), `snapshot-count max-snapshots max-wals self-signed-cert-validity
			bootstrap-defrag-threshold-megabytes experimental-bootstrap-defrag-threshold-megabytes
			backup-backlog-bytes snapshot-catchup-entries experimental-snapshot-catchup-entries experimental-snapshot-catch-up-entries
			proxy-failure-wait proxy-refresh-interval proxy-dial-timeout proxy-write-timeout proxy-read-timeout`},
		{whole(63), `backend-batch-limit max-txn-ops max-request-bytes bcrypt-cost compaction-batch-limit experimental-compaction-batch-limit
			max-learners experimental-max-learners distributed-tracing-sampling-rate experimental-distributed-tracing-sampling-rate`},
		{whole(63), `backup-keep-daily backup-keep-monthly`},
		{whole(32), `max-concurrent-streams`},
		{byteCount, `quota-backend-bytes response-budget-bytes`},
		{count("milliseconds"), `heartbeat-interval election-timeout`},
		{count("seconds"), `auth-token-ttl`},
		{duration, `backup-every backup-keep backend-batch-interval grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout raft-read-timeout raft-write-timeout
			discovery-dial-timeout discovery-request-timeout discovery-keepalive-time discovery-keepalive-timeout
			warning-unary-request-duration experimental-warning-unary-request-duration corrupt-check-time experimental-corrupt-check-time
			compact-hash-check-time experimental-compact-hash-check-time watch-progress-notify-interval experimental-watch-progress-notify-interval
			warning-apply-duration experimental-warning-apply-duration compaction-sleep-interval experimental-compaction-sleep-interval
			downgrade-check-time experimental-downgrade-check-time experimental-wait-cluster-ready-timeout`},
		{urls, `listen-peer-urls listen-client-urls listen-client-http-urls initial-advertise-peer-urls advertise-client-urls listen-metrics-urls`},
		{gates, `feature-gates`},
		{oneOf("array", "map"), `backend-bbolt-freelist-type experimental-backend-bbolt-freelist-type`},
		{oneOf("new", "existing"), `initial-cluster-state`},
		{oneOf("grpc", "own"), `client-front`},
		{oneOf("exit", "proxy"), `discovery-fallback`},
		{oneOf("periodic", "revision"), `auto-compaction-mode`},
		{oneOf("not-yet", "write-only", "write-only-skip-check", "write-only-drop-data", "gone"), `v2-deprecation`},
		{oneOf("", "TLS1.2", "TLS1.3"), `tls-min-version tls-max-version`},
		{oneOf("basic", "extensive"), `metrics`},
		{oneOf("zap"), `logger`},
		{func(value string) string {
			return oneOf("debug", "info", "warn", "error", "panic", "fatal")(strings.ToLower(value))
		}, `log-level`},
		{oneOf("json", "console"), `log-format`},
		{only("off", "musterd is not a proxy"), `proxy`},
		{only("", "musterd does not support v2 discovery"), `discovery`},
		{only("", "the new name is trusted-ca-file"), `ca-file`},
		{only("", "the new name is peer-trusted-ca-file"), `peer-ca-file`},
	} {
		for name := range strings.FieldsSeq(kind.names) {
			all[name] = kind.accepts
		}
	}
	return all
}
