package main

import (
	"time"

	"go.etcd.io/etcd/pkg/v3/featuregate"
	"go.etcd.io/etcd/server/v3/features"
)

// row is one flag: a setting under etcd's name.
type row struct {
	name  string
	value flagValue // where it goes; what is there already is the default
	usage string
	// old are names from earlier versions of etcd, for the same setting.
	old []string
	// noEffect is why the flag has no effect. It is logged when the flag is passed.
	noEffect string
	// only is why only the default is accepted: the feature does not exist, and
	// ignoring the flag would mislead the operator.
	only string
}

type flagValue interface {
	String() string
	Set(string) error
}

// group is a heading of --help and the flags below it.
type group struct {
	title string
	rows  []row
}

// table is every flag of etcd 3.7 and of the versions before it, under etcd's
// headings, bound to o.
func (o *options) table() []group {
	return []group{
		{"Member", o.memberRows()},
		{"Clustering", o.clusteringRows()},
		{"Security", o.securityRows()},
		{"Auth", o.authRows()},
		{"Profiling and Monitoring", o.monitoringRows()},
		{"Logging", o.loggingRows()},
		{"Distributed tracing", tracingRows()},
		{"Features", o.featureRows()},
		{"Unsafe feature", o.unsafeRows()},
		{"Continuous backup", o.backupRows()},
		{"Other", o.otherRows()},
		{"From earlier versions of etcd", o.formerRows()},
	}
}

const (
	oneStore      = "the raft log and the database manage their own files"
	bolt          = "the database is not bbolt"
	noV2Discovery = "v2 discovery is not supported: v3 discovery uses --discovery-endpoints"
)

func (o *options) memberRows() []row {
	c := &o.config
	return []row{
		{name: "name", value: text{&c.Name}, usage: "Human-readable name of this member."},
		{name: "data-dir", value: text{&c.DataDir}, usage: "Path to the data directory. Default: ${name}.etcd."},
		{name: "wal-dir", value: text{&c.WALDir}, usage: "Path to the raft log directory of a new member, for example on a dedicated disk. Default: inside the data directory."},
		{name: "snapshot-count", value: number[uint64]{&c.SnapshotCount}, usage: "Number of committed raft log entries that triggers a snapshot and truncates the log."},
		{name: "heartbeat-interval", value: millis(&c.HeartbeatInterval), usage: "Heartbeat interval in milliseconds."},
		{name: "election-timeout", value: millis(&c.ElectionTimeout), usage: "Election timeout in milliseconds: how long followers wait for a heartbeat before they start an election."},
		{name: "initial-election-tick-advance", value: boolean{&c.InitialElectionTickAdvance}, usage: "Start the first election without waiting for the election timeout if the member is the only one, or if all members of a new cluster are running."},
		{name: "listen-peer-urls", value: urls{&c.ListenPeerURLs}, usage: "URLs to listen on for peer traffic."},
		{name: "listen-client-urls", value: urls{&c.ListenClientURLs}, usage: "URLs to listen on for client traffic (gRPC and HTTP)."},
		{name: "listen-client-http-urls", value: urls{&c.ListenClientHTTPURLs}, usage: "URLs to listen on for HTTP clients only. If set, --listen-client-urls serves only gRPC."},
		{name: "max-snapshots", value: number[uint]{new(uint(5))}, usage: "Number of snapshot files to keep.", noEffect: oneStore},
		{name: "max-wals", value: number[uint]{new(uint(5))}, usage: "Number of raft log files to keep.", noEffect: oneStore},
		{name: "memory-mlock", old: []string{"experimental-memory-mlock"}, value: boolean{new(false)},
			usage: "Lock the memory pages of the database in RAM.", noEffect: "the database has its own cache and is not mapped into memory"},
		{name: "quota-backend-bytes", value: signed{&c.QuotaBackendBytes},
			usage: "Maximum amount of data in the database in bytes; writes are refused above it. 0 means 2 GiB, a negative value means no limit."},
		{name: "compress-raft-log", value: boolean{&c.CompressRaftLog},
			usage: "Compress the raft log, on disk and between the members that have this flag."},
		{name: "auto-disarm-nospace", value: boolean{&c.AutoDisarmNoSpace}, usage: "Let kube-apiserver compact under the alarm NOSPACE, and disarm the alarm when there is space again. The default is true if the environment has " + autoDisarmDefault + "."},
		{name: "compact-near-quota", value: boolean{&c.CompactNearQuota},
			usage: "From three quarters of the quota on, the leader compacts the older half of the old versions if that frees enough space " +
				"and no client has requested a compaction in the last 15 minutes. " +
				"The default is true if the environment has " + compactDefault + "."},
		{name: "limit-growth", value: boolean{&c.LimitGrowth}, usage: "Shortly before the quota, refuse only the growth of the resource that is filling it."},
		{name: "hand-over-when-slow", value: boolean{&c.HandOverWhenSlow},
			usage: "Give up leadership when this member is much slower than a quorum of the others, or much farther from one. " +
				"The default is true if the environment has " + handOverDefault + "."},
		{name: "redirect-when-slow", value: boolean{&c.RedirectWhenSlow}, usage: "Answer the clients through a healthy member while it is much slower than a quorum of the others. The default is true if the environment has " + redirectDefault + "."},
		{name: "compare-members", value: boolean{&c.CompareMembers},
			usage: "Compare the keys with those of the other members every minute, and stop if the own ones are wrong."},
		{name: "response-budget-bytes", value: signed{&c.ResponseBudgetBytes}, usage: "Memory for large responses in bytes; further large reads wait. 0 means a quarter of the memory of the cgroup or machine, at most 512 MiB; a negative value means no limit."},
		{name: "backend-bbolt-freelist-type", old: []string{"experimental-backend-bbolt-freelist-type"}, value: choice{new("map"), []string{"array", "map"}}, usage: "Type of the bbolt freelist: array or map.", noEffect: bolt},
		{name: "backend-batch-interval", value: span{new(time.Duration)}, usage: "Maximum time before writes are committed to the database.",
			noEffect: "each batch of log entries is committed to the database at once"},
		{name: "backend-batch-limit", value: number[int]{new(0)}, usage: "Maximum number of operations before writes are committed to the " +
			"database.", noEffect: "each batch of log entries is committed to the database at once"},
		{name: "max-txn-ops", value: number[int]{&c.MaxTxnOps}, usage: "Maximum number of operations in a transaction."},
		{name: "max-request-bytes", value: number[int]{&c.MaxRequestBytes}, usage: "Maximum size of a client request in bytes; at most 63 MiB."},
		{name: "max-concurrent-streams", value: number[uint32]{&c.MaxConcurrentStreams}, usage: "Maximum number of concurrent requests on one client connection."},
		{name: "grpc-keepalive-min-time", value: span{&c.GRPCKeepAliveMinTime}, usage: "Minimum interval between keepalive pings from a client."},
		{name: "grpc-keepalive-interval", value: span{&c.GRPCKeepAliveInterval}, usage: "Interval between keepalive pings to an idle client; 0 disables them."},
		{name: "grpc-keepalive-timeout", value: span{&c.GRPCKeepAliveTimeout}, usage: "How long to wait for the response to a keepalive ping before the connection is closed."},
		{name: "socket-reuse-port", value: boolean{&c.SocketReusePort}, usage: "Let other processes listen on the same ports (SO_REUSEPORT)."},
		{name: "socket-reuse-address", value: boolean{new(false)}, usage: "Listen on ports that are in TIME_WAIT state (SO_REUSEADDR).", noEffect: "always on"},
		{name: "client-front", value: choice{&c.ClientFront, []string{"grpc", "own"}},
			usage: "Server for the frequent gRPC requests: own, or grpc for grpc-go, which needs more CPU time."},
		{name: "enable-grpc-gateway", value: boolean{&c.EnableGRPCGateway}, usage: "Serve the API as JSON over HTTP (gRPC gateway)."},
		{name: "raft-read-timeout", value: span{new(5 * time.Second)}, usage: "Read timeout of peer connections.", noEffect: "peer timeouts are derived from --election-timeout"},
		{name: "raft-write-timeout", value: span{new(5 * time.Second)}, usage: "Write timeout of peer connections.", noEffect: "peer timeouts are derived from --election-timeout"},
		{name: "feature-gates", value: o.featureGates(), usage: "Feature gates to set, for example Name=true,Other=false. Only InitialCorruptCheck and CompactHashCheck have an effect."},
	}
}

func (o *options) featureGates() gates {
	return gates{
		to: map[featuregate.Feature]*bool{
			features.InitialCorruptCheck: &o.config.InitialCorruptCheck,
			features.CompactHashCheck:    &o.config.CompactHashCheck,
		},
		ignore: func(name string) {
			o.note("feature gate %s is accepted but has no effect: its behavior is always on, or does not apply to musterd", name)
		},
	}
}

func (o *options) clusteringRows() []row {
	c := &o.config
	d := &c.Discovery.Service
	return []row{
		{name: "initial-advertise-peer-urls", value: urls{&c.InitialAdvertisePeerURLs}, usage: "Peer URLs of this member, as the other members reach it."},
		{name: "initial-cluster", value: text{&c.InitialCluster}, usage: "Initial members of the cluster: name=peer-url,... Default: only this member."},
		{name: "initial-cluster-state", value: choice{&c.InitialClusterState, []string{"new", "existing"}}, usage: "new to create a cluster, existing to join a running cluster. Ignored if the member already has data."},
		{name: "initial-cluster-token", value: text{&c.InitialClusterToken}, usage: "Token that gives clusters with the same members different cluster IDs."},
		{name: "advertise-client-urls", value: urls{&c.AdvertiseClientURLs}, usage: "Client URLs of this member, as clients reach it."},
		{name: "restore-snapshot", value: text{&c.RestoreSnapshot}, usage: "Create the cluster from this snapshot file, saved with etcdctl from etcd or musterd. Use the same file on every member."},
		{name: "restore-id", value: text{&c.RestoreID}, usage: "With --restore-snapshot: any text; it gives the restored cluster a new cluster ID. Use the same text on every member."},
		{name: "restore-replaces", value: text{&c.RestoreReplaces}, usage: "With --restore-snapshot: IDs of the clusters that the restored cluster replaces, in hexadecimal. Their members stop when they reach this member."},
		{name: "discovery-token", value: text{&d.Token}, usage: "Token of the new cluster in the discovery service, an etcd cluster that stores the size and the members of new clusters."},
		{name: "discovery-endpoints", value: words{to: &d.Endpoints, set: true}, usage: "Endpoints of the discovery service."},
		{name: "discovery-dial-timeout", value: span{&d.DialTimeout}, usage: "Timeout for connecting to the discovery service."},
		{name: "discovery-request-timeout", value: span{&d.RequestTimeout}, usage: "Timeout for a request to the discovery service."},
		{name: "discovery-keepalive-time", value: span{&d.KeepAliveTime}, usage: "Interval between keepalive pings to the discovery service."},
		{name: "discovery-keepalive-timeout", value: span{&d.KeepAliveTimeout}, usage: "How long to wait for the response to such a ping."},
		{name: "discovery-insecure-transport", value: boolean{&d.Secure.InsecureTransport}, usage: "Connect to the discovery service without TLS."},
		{name: "discovery-insecure-skip-tls-verify", value: boolean{&d.Secure.InsecureSkipVerify}, usage: "Do not verify the certificate of the discovery service."},
		{name: "discovery-cert", value: text{&d.Secure.Cert}, usage: "Client certificate for the discovery service."},
		{name: "discovery-key", value: text{&d.Secure.Key}, usage: "Private key of that certificate."},
		{name: "discovery-cacert", value: text{&d.Secure.Cacert}, usage: "CA bundle that verifies the certificate of the discovery service."},
		{name: "discovery-user", value: text{&d.Auth.Username}, usage: "User name for the discovery service."},
		{name: "discovery-password", value: text{&d.Auth.Password}, usage: "Password for the discovery service."},
		{name: "discovery-fallback", value: choice{new("exit"), []string{"exit", "proxy"}}, usage: "What to do when discovery fails.", noEffect: "a member cannot start without the member list"},
		{name: "discovery-srv", value: text{&c.Discovery.Domain}, usage: "DNS domain whose SRV records list the initial members."},
		{name: "discovery-srv-name", value: text{&c.Discovery.ServiceName}, usage: "Suffix of the DNS service name to query."},
		{name: "strict-reconfig-check", value: boolean{&c.StrictReconfigCheck}, usage: "Refuse membership changes that could lose the quorum."},
		{name: "pre-vote", value: boolean{new(true)}, usage: "Run a pre-vote before an election, so that a returning member does not disrupt the cluster.", noEffect: "pre-vote is always on"},
		{name: "auto-compaction-retention", value: text{&c.AutoCompactionRetention}, usage: "History to keep: hours or a duration in periodic mode, a number of revisions in revision mode. 0 disables automatic compaction."},
		{name: "auto-compaction-mode", value: choice{&c.AutoCompactionMode, []string{"periodic", "revision"}}, usage: "Unit of --auto-compaction-retention: periodic (time) or revision."},
		{name: "v2-deprecation", value: choice{new("write-only-drop-data"), []string{"not-yet", "write-only", "write-only-skip-check", "write-only-drop-data", "gone"}}, usage: "Deprecation stage of the v2 store.", noEffect: "--enable-v2 decides whether the v2 API is served"},
	}
}

func (o *options) securityRows() []row {
	client, peer := &o.config.ClientTLS, &o.config.PeerTLS
	tlsVersions := []string{"", "TLS1.2", "TLS1.3"}
	return []row{
		{name: "cert-file", value: text{&client.Cert}, usage: "TLS certificate of the client port."},
		{name: "key-file", value: text{&client.Key}, usage: "Private key of that certificate."},
		{name: "client-cert-auth", value: boolean{&client.RequireClientCert}, usage: "Require client certificates signed by the trusted CA."},
		{name: "client-cert-file", value: text{new("")}, usage: "Client certificate for connections of the member to its own client port. Default: --cert-file.", noEffect: "the member does not connect to its own client port"},
		{name: "client-key-file", value: text{new("")}, usage: "Private key of that certificate.", noEffect: "the member does not connect to its own client port"},
		{name: "client-crl-file", value: text{&client.CRL}, usage: "Revocation list for client certificates."},
		{name: "client-cert-allowed-hostname", value: words{to: &client.AllowedHostnames}, usage: "Allowed host names in client certificates."},
		{name: "trusted-ca-file", value: text{&client.CA}, usage: "CA bundle that verifies client certificates. If set, clients must have a certificate."},
		{name: "auto-tls", value: boolean{&client.Auto}, usage: "Generate a self-signed certificate for the client port if none is given."},
		{name: "peer-cert-file", value: text{&peer.Cert}, usage: "TLS certificate of the peer port."},
		{name: "peer-key-file", value: text{&peer.Key}, usage: "Private key of that certificate."},
		{name: "peer-client-cert-auth", value: boolean{&peer.RequireClientCert}, usage: "Require peer certificates signed by the trusted CA."},
		{name: "peer-client-cert-file", value: text{&peer.ClientCert}, usage: "Client certificate for connections to other members. Default: --peer-cert-file."},
		{name: "peer-client-key-file", value: text{&peer.ClientKey}, usage: "Private key of that certificate."},
		{name: "peer-trusted-ca-file", value: text{&peer.CA}, usage: "CA bundle that verifies peer certificates. If set, members must have a certificate."},
		{name: "peer-cert-allowed-cn", value: words{to: &peer.AllowedCNs}, usage: "Allowed common names in peer certificates."},
		{name: "peer-cert-allowed-hostname", value: words{to: &peer.AllowedHostnames}, usage: "Allowed host names in peer certificates."},
		{name: "peer-auto-tls", value: boolean{&peer.Auto}, usage: "Generate a self-signed certificate for the peer port if none is given."},
		{name: "self-signed-cert-validity", value: number[uint]{&o.config.SelfSignedCertValidity}, usage: "Validity of generated certificates in years."},
		{name: "peer-crl-file", value: text{&peer.CRL}, usage: "Revocation list for peer certificates."},
		{name: "peer-skip-client-san-verification", old: []string{"experimental-peer-skip-client-san-verification"}, value: boolean{&peer.SkipAddressCheck}, usage: "Accept peer certificates that do not match the address of the peer."},
		{name: "cipher-suites", value: words{to: &o.config.CipherSuites}, usage: "Cipher suites for TLS 1.2. Default: Go's list."},
		{name: "cors", value: words{to: &o.config.CORS, set: true}, usage: "Origins allowed by CORS. Empty or * allows all."},
		{name: "host-whitelist", value: words{to: &o.config.HostWhitelist, set: true}, usage: "Host names that HTTP clients without TLS may use for this member. Empty or * allows all."},
		{name: "tls-min-version", value: choice{&o.config.TLSMinVersion, tlsVersions}, usage: "Minimum TLS version: TLS1.2 or TLS1.3."},
		{name: "tls-max-version", value: choice{&o.config.TLSMaxVersion, tlsVersions}, usage: "Maximum TLS version: TLS1.2 or TLS1.3. Default: the newest that Go supports."},
	}
}

func (o *options) authRows() []row {
	c := &o.config
	return []row{
		{name: "auth-token", value: text{&c.AuthToken}, usage: "Type of auth tokens: simple, or jwt,sign-method=RS256,pub-key=FILE,priv-key=FILE,ttl=10m."},
		{name: "bcrypt-cost", value: number[int]{&c.BcryptCost}, usage: "Cost of the bcrypt password hashes, 4 to 31."},
		{name: "auth-token-ttl", value: nonzero{seconds(&c.AuthTokenTTL)}, usage: "Seconds after which an unused simple token expires."},
	}
}

func (o *options) monitoringRows() []row {
	return []row{
		{name: "enable-pprof", value: boolean{&o.config.EnablePprof}, usage: "Serve Go profiles at /debug/pprof/ on the client port."},
		{name: "metrics", value: metricsLevel{&o.config.ExtensiveMetrics}, usage: "Level of detail of the metrics: basic, or extensive, which adds request duration histograms."},
		{name: "listen-metrics-urls", value: urls{&o.config.ListenMetricsURLs}, usage: "URLs to listen on for /health and /metrics only. An https URL uses the certificate of the client port."},
	}
}

func (o *options) loggingRows() []row {
	return []row{
		{name: "logger", value: choice{new("zap"), []string{"zap"}}, usage: "Logging library.", noEffect: "musterd logs with Go's slog"},
		{name: "log-outputs", old: []string{"log-output"}, value: words{to: &o.log.outputs, set: true}, usage: "Log outputs: stderr (the default), stdout, systemd/journal or file paths."},
		{name: "log-level", value: lower{choice{&o.log.level, []string{"debug", "info", "warn", "error", "panic", "fatal"}}}, usage: "Minimum log level: debug, info, warn, error, panic or fatal."},
		{name: "log-format", value: choice{&o.log.format, []string{"json", "console"}}, usage: "Log format: json or console."},
		{name: "enable-log-rotation", value: boolean{&o.log.rotate}, usage: "Rotate the log file."},
		{name: "log-rotation-config-json", value: text{&o.log.rotation}, usage: "Log rotation settings: maxsize in megabytes, maxage in days (0 keeps files forever), maxbackups (0 keeps all files), localtime, compress."},
		{name: "warning-unary-request-duration", old: []string{"experimental-warning-unary-request-duration"}, value: span{&o.config.WarningUnaryRequestDuration}, usage: "Log the periods in which requests take longer."},
	}
}

func tracingRows() []row {
	const none = "musterd does not send traces"
	return []row{
		{name: "enable-distributed-tracing", old: []string{"experimental-enable-distributed-tracing"}, value: boolean{new(false)}, usage: "Send traces to an OpenTelemetry collector.", noEffect: none},
		{name: "distributed-tracing-address", old: []string{"experimental-distributed-tracing-address"}, value: text{new("localhost:4317")}, usage: "Address of the OpenTelemetry collector.", noEffect: none},
		{name: "distributed-tracing-service-name", old: []string{"experimental-distributed-tracing-service-name"}, value: text{new("etcd")}, usage: "Service name in traces.", noEffect: none},
		{name: "distributed-tracing-instance-id", old: []string{"experimental-distributed-tracing-instance-id"}, value: text{new("")}, usage: "Instance ID of this member in traces.", noEffect: none},
		{name: "distributed-tracing-sampling-rate", old: []string{"experimental-distributed-tracing-sampling-rate"}, value: number[int]{new(0)}, usage: "Number of spans to send per million.", noEffect: none},
	}
}

func (o *options) featureRows() []row {
	c := &o.config
	return []row{
		{name: "corrupt-check-time", old: []string{"experimental-corrupt-check-time"}, value: span{&c.CorruptCheckTime}, usage: "Interval between data corruption checks across the members; 0 disables them."},
		{name: "compact-hash-check-time", old: []string{"experimental-compact-hash-check-time"}, value: span{&c.CompactHashCheckTime}, usage: "Interval between checks of the compaction hashes by the leader, and of --compare-members."},
		{name: "compaction-batch-limit", old: []string{"experimental-compaction-batch-limit"}, value: number[int]{new(1000)}, usage: "Maximum number of revisions removed in one step of a compaction.", noEffect: "old revisions are removed in the background in small steps"},
		{name: "watch-progress-notify-interval", old: []string{"experimental-watch-progress-notify-interval"}, value: span{&c.WatchProgressNotifyInterval}, usage: "Interval between progress notifications of an idle watch."},
		{name: "warning-apply-duration", old: []string{"experimental-warning-apply-duration"}, value: span{&c.WarningApplyDuration}, usage: "Log a warning for batches of requests that take longer to apply."},
		{name: "bootstrap-defrag-threshold-megabytes", old: []string{"experimental-bootstrap-defrag-threshold-megabytes"},
			value: number[uint]{new(uint(0))}, usage: "Defragment at start if this frees at least this many megabytes.",
			noEffect: "the database frees disk space automatically"},
		{name: "max-learners", old: []string{"experimental-max-learners"}, value: number[int]{&c.MaxLearners}, usage: "Maximum number of learners in the cluster."},
		{name: "compaction-sleep-interval", old: []string{"experimental-compaction-sleep-interval"}, value: span{new(10 * time.Millisecond)}, usage: "Pause between two steps of a compaction.", noEffect: "old revisions are removed in the background in small steps"},
		{name: "downgrade-check-time", old: []string{"experimental-downgrade-check-time"}, value: span{new(5 * time.Second)}, usage: "Interval between checks of a running downgrade.", noEffect: "musterd serves only one version of the API"},
		{name: "snapshot-catchup-entries", old: []string{"experimental-snapshot-catchup-entries", "experimental-snapshot-catch-up-entries"}, value: number[uint64]{&c.SnapshotCatchUpEntries}, usage: "Number of raft log entries to keep for slow followers when the log is truncated."},
	}
}

func (o *options) unsafeRows() []row {
	return []row{
		{name: "force-new-cluster", value: boolean{&o.config.ForceNewCluster}, usage: "Create a new single-member cluster from the data of this member."},
		{name: "unsafe-no-fsync", value: boolean{new(false)}, usage: "Disable fsync.", noEffect: "acknowledged writes are always synced to disk"},
	}
}

func (o *options) backupRows() []row {
	c := &o.config.Archive
	return []row{
		{name: "backup-to", value: text{&c.Place.URL}, usage: "Where the leader writes a continuous backup: s3://BUCKET/PREFIX, or the absolute path of a directory that all members share."},
		{name: "backup-endpoint", value: text{&c.Place.Endpoint}, usage: "URL of an S3-compatible service. Default: AWS."},
		{name: "backup-credentials", value: text{&c.Place.Credentials},
			usage: "File with the keys for the bucket, in the format of ~/.aws/credentials. Default: " +
				"the environment variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the role of the machine."},
		{name: "backup-ca", value: text{&c.Place.CA},
			usage: "File with the certificate of the S3 service's CA, trusted beside those of the system."},
		{name: "backup-region", value: text{&c.Place.Region}, usage: "Region of the bucket. Default: the S3 service is asked."},
		{name: "backup-addressing", value: text{&c.Place.Addressing}, usage: "Where requests name the bucket: path, or virtual for the host name. Default: auto."},
		{name: "backup-proxy", value: text{&c.Place.Proxy},
			usage: "URL of the proxy for the bucket. Default: the environment variable HTTPS_PROXY."},
		{name: "backup-backlog-bytes", value: number[uint64]{&c.BacklogBytes},
			usage: "How large the raft log may grow to keep changes during an outage of the backup location."},
		{name: "backup-every", value: ownSpan{span{&c.Every}}, usage: "How often new writes are added to the backup."},
		{name: "backup-keep", value: ownSpan{span{&c.Keep}}, usage: "Retention of the backup, such as 7d."},
		{name: "backup-keep-daily", value: number[int]{&c.KeepDaily}, usage: "For how many days before that one snapshot stays."},
		{name: "backup-keep-monthly", value: number[int]{&c.KeepMonthly}, usage: "For how many months before that one snapshot stays."},
		{name: "backup-recipient", value: text{&c.Recipient}, usage: "age public keys of the backup, with commas. Default: no encryption."},
	}
}

func (o *options) otherRows() []row {
	return []row{
		{name: "config-file", value: text{&o.configFile}, usage: "Path to a configuration file in etcd's format."},
		{name: "check-start", value: boolean{&o.checkStart}, usage: "Check flags, certificates, addresses and data files as a start does, change nothing, and exit. The member may be running."},
		{name: "version", value: boolean{&o.version}, usage: "Print the version and exit."},
	}
}

// formerRows are flags that etcd 3.7 has removed, but that existing manifests still
// use.
func (o *options) formerRows() []row {
	const (
		noV2V3  = "--enable-v2 stores v2 keys separately"
		noProxy = "musterd is not a proxy"
		gone    = "removed from etcd"
	)
	gate := func(name string, value bool, usage, noEffect string) row {
		return row{name: name, value: boolean{new(value)}, usage: usage, noEffect: noEffect}
	}
	rows := []row{
		{name: "experimental-initial-corrupt-check", value: boolean{&o.config.InitialCorruptCheck}, usage: "Same as feature gate InitialCorruptCheck."},
		{name: "experimental-compact-hash-check-enabled", value: boolean{&o.config.CompactHashCheck}, usage: "Same as feature gate CompactHashCheck."},
		gate("experimental-enable-lease-checkpoint", false, "Same as feature gate LeaseCheckpoint.", "the remaining TTL of leases is always stored"),
		gate("experimental-enable-lease-checkpoint-persist", false, "Same as feature gate LeaseCheckpointPersist.", "the remaining TTL of leases is always stored"),
		gate("experimental-stop-grpc-service-on-defrag", false, "Same as feature gate StopGRPCServiceOnDefrag.", "requests are served during defragmentation"),
		gate("experimental-txn-mode-write-with-shared-buffer", true, "Same as feature gate TxnModeWriteWithSharedBuffer.", bolt),
		gate("experimental-set-member-localaddr", false, "Same as feature gate SetMemberLocalAddr.", "a member always prefers its advertised address as the source"),
		{name: "experimental-wait-cluster-ready-timeout", value: span{new(5 * time.Second)}, usage: "Maximum time to wait for the cluster at start.", noEffect: "a member waits until it has joined the cluster, without a timeout"},
		{name: "enable-v2", value: boolean{&o.config.EnableV2}, usage: "Serve the v2 API."},
		{name: "experimental-enable-v2v3", value: text{new("")}, usage: "Serve the v2 API from v3 keys under this prefix.", noEffect: noV2V3},
		{name: "discovery", value: text{new("")}, usage: "URL of a v2 discovery service.", only: noV2Discovery},
		{name: "discovery-proxy", value: text{new("")}, usage: "HTTP proxy for the v2 discovery service.", noEffect: noV2Discovery},
		{name: "proxy", value: choice{new("off"), []string{"off", "readonly", "on"}}, usage: "Run as a v2 API proxy.", only: noProxy},
		{name: "debug", value: debugLevel{&o.log.level}, usage: "Same as --log-level=debug."},
		{name: "log-package-levels", value: text{new("")}, usage: "Log levels of individual etcd packages.", noEffect: "use --log-level for all packages"},
		{name: "ca-file", value: text{new("")}, usage: "CA bundle that verifies client certificates.", only: "the new name is --trusted-ca-file"},
		{name: "peer-ca-file", value: text{new("")}, usage: "CA bundle that verifies peer certificates.", only: "the new name is --peer-trusted-ca-file"},
	}
	for _, name := range []string{"failure-wait", "refresh-interval", "dial-timeout", "write-timeout", "read-timeout"} {
		rows = append(rows, row{name: "proxy-" + name, value: number[uint]{new(uint(0))}, usage: "Setting of the v2 API proxy.", noEffect: noProxy})
	}
	for _, name := range []string{
		"cluster-active-size", "cluster-remove-delay", "cluster-sync-interval", "config", "force", "max-result-buffer", "max-retry-attempts",
		"peer-heartbeat-interval", "peer-election-timeout", "retry-interval", "snapshot", "v", "vv", "test.coverprofile", "test.outputdir",
	} {
		rows = append(rows, row{name: name, value: unread{}, usage: "Setting of etcd 0.4.", noEffect: gone})
	}
	return rows
}
