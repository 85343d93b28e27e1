package kvserver

import (
	"log/slog"
	"net"
	"time"

	"golang.org/x/crypto/bcrypt"

	"muster/kvserver/archive"
	"muster/kvserver/discovery"
	"muster/kvserver/internal/base/platform"
	"muster/kvserver/tlsfiles"
)

// Config is the configuration of one member; each field is etcd's flag of the same
// name. Start from Default.
type Config struct {
	Name    string
	DataDir string
	// WALDir is the raft log directory of a new member; if empty, it is in DataDir.
	WALDir string

	ListenClientURLs    []string
	AdvertiseClientURLs []string
	ListenPeerURLs      []string
	// ListenClientHTTPURLs serve everything except gRPC. If set, ListenClientURLs
	// serve only gRPC.
	ListenClientHTTPURLs []string
	// InitialAdvertisePeerURLs must equal this member's URLs in InitialCluster.
	InitialAdvertisePeerURLs []string
	// ListenMetricsURLs serve health and metrics only.
	ListenMetricsURLs []string

	// InitialCluster is name=peerURL,...; empty means a cluster of this member
	// alone. It is read only while the data directory is empty.
	InitialCluster      string
	InitialClusterToken string
	InitialClusterState string
	// Discovery finds the initial members if InitialCluster is empty.
	Discovery discovery.Config
	// RestoreSnapshot is a snapshot file, saved with etcdctl snapshot save, that a
	// new cluster starts from. Every initial member needs the same file. It is read
	// only while the data directory is empty.
	RestoreSnapshot string
	// RestoreID gives two clusters that are restored from the same snapshot
	// different IDs. It must be the same on every initial member and new for each
	// restore. It may be empty.
	RestoreID string
	// RestoreReplaces are the IDs of the clusters that the restored cluster replaces, in
	// hexadecimal with commas between. Their members stop when they reach one of its members.
	RestoreReplaces string

	// ClientTLS and PeerTLS apply to one port each; the cipher suites and versions
	// below apply to both.
	ClientTLS     tlsfiles.Files
	PeerTLS       tlsfiles.Files
	CipherSuites  []string
	TLSMinVersion string
	TLSMaxVersion string
	// SelfSignedCertValidity is the validity in years of the certificates that Auto
	// generates.
	SelfSignedCertValidity uint

	// HeartbeatInterval must be at most a fifth of ElectionTimeout, which must
	// be at most 50 s; both are etcd's rules.
	HeartbeatInterval time.Duration
	ElectionTimeout   time.Duration
	// InitialElectionTickAdvance starts the first election without waiting for
	// ElectionTimeout if the member is the only one, or if all members of a new
	// cluster are running.
	InitialElectionTickAdvance bool
	// SnapshotCount is the number of log entries after which the log is truncated.
	SnapshotCount uint64
	// SnapshotCatchUpEntries is the number of entries to keep for members that are a
	// little behind; at least 64.
	SnapshotCatchUpEntries uint64
	MaxRequestBytes        int
	MaxTxnOps              int
	MaxConcurrentStreams   uint32
	// GRPCKeepAliveMinTime is the minimum interval between pings from a client. The
	// member pings an idle client every GRPCKeepAliveInterval and waits for the
	// response for GRPCKeepAliveTimeout; 0 disables pings.
	GRPCKeepAliveMinTime  time.Duration
	GRPCKeepAliveInterval time.Duration
	GRPCKeepAliveTimeout  time.Duration
	// SocketReusePort shares the ports with other processes.
	SocketReusePort bool
	// Inherited are open sockets that are used for the addresses that they listen
	// on.
	Inherited []net.Listener
	// WatchProgressNotifyInterval is at least 100 ms, and 0 means the default, as in
	// etcd.
	WatchProgressNotifyInterval time.Duration

	// AuthToken is the kind of tokens with its options; see token.New.
	AuthToken string
	// AuthTokenTTL is the time after which an unused simple token expires.
	AuthTokenTTL time.Duration
	// BcryptCost is the strength of the hashes of passwords, 4 to 31.
	BcryptCost int

	// StrictReconfigCheck refuses membership changes that could lose the quorum.
	StrictReconfigCheck bool
	// MaxLearners is the maximum number of learners in the cluster.
	MaxLearners int
	// ForceNewCluster creates a new single-member cluster from the data of this
	// member.
	ForceNewCluster bool

	// QuotaBackendBytes is the maximum number of bytes in use; 0 is 2 GiB, a
	// negative value means no limit.
	QuotaBackendBytes int64
	// AutoDisarmNoSpace lets kube-apiserver compact under the alarm NOSPACE, and disarms
	// the alarm when there is space again. Members may differ in it.
	AutoDisarmNoSpace bool
	// A member that is much slower than a quorum of the others gives up leadership with
	// HandOverWhenSlow, and answers its clients through a healthy member with RedirectWhenSlow.
	HandOverWhenSlow, RedirectWhenSlow bool
	// CompareMembers compares the keys with those of the other members every CompactHashCheckTime, and stops this member if its own are wrong.
	CompareMembers bool
	// CompressRaftLog compresses the entries of the raft log, on disk and between the members that have it.
	CompressRaftLog bool
	// CompactNearQuota compacts the older half of the old versions when the quota is almost full and no client compacts.
	CompactNearQuota bool
	// LimitGrowth refuses the growth of a resource that is about to fill the quota.
	LimitGrowth bool
	// ResponseBudgetBytes is the memory for large responses, above which large reads wait;
	// 0 is a quarter of MemoryLimit and at most 512 MiB, a negative value means no limit.
	ResponseBudgetBytes int64
	// AutoCompactionMode is periodic or revision. AutoCompactionRetention is the
	// history to keep: hours or a duration, or a number of revisions; 0 disables
	// automatic compaction.
	AutoCompactionMode      string
	AutoCompactionRetention string
	// InitialCorruptCheck compares the data of this member with the other members
	// before it serves clients. CorruptCheckTime is the interval of the same check
	// at run time; 0 disables it.
	InitialCorruptCheck bool
	CorruptCheckTime    time.Duration
	// CompactHashCheck compares the hashes of compactions with the other
	// members' every CompactHashCheckTime.
	CompactHashCheck     bool
	CompactHashCheckTime time.Duration

	// EnableV2 serves the HTTP API of version 2. The members keep its data
	// whether they do or not.
	EnableV2 bool
	// ClientFront is "own" if rpcserver serves the frequent gRPC requests, and "grpc" if grpc-go serves
	// all of them.
	ClientFront string
	// EnableGRPCGateway serves the API as JSON over HTTP.
	EnableGRPCGateway bool
	// CORS are the allowed origins of web pages, and HostWhitelist the host names
	// that clients without TLS may use. An empty list or * allows all.
	CORS          []string
	HostWhitelist []string
	// EnablePprof serves profiles of the process below /debug/pprof/.
	// ExtensiveMetrics adds histograms of how long calls take.
	ExtensiveMetrics bool
	EnablePprof      bool

	// Requests that take longer are logged: WarningUnaryRequestDuration applies to a
	// client request, WarningApplyDuration to applying a batch of requests.
	WarningUnaryRequestDuration time.Duration
	WarningApplyDuration        time.Duration

	// Archive is the continuous backup that the leader writes; none without a URL.
	Archive Archive

	Logger *slog.Logger

	// Platform is nil, except in a simulation.
	Platform *platform.Platform
}

// Archive says where and how the leader writes the continuous backup of the cluster.
type Archive struct {
	Place archive.Place
	// Every is how often new writes are added, and Keep how long the backup reaches back.
	Every time.Duration
	Keep  time.Duration
	// KeepDaily and KeepMonthly are for how many earlier days and months one snapshot stays.
	KeepDaily, KeepMonthly int
	// Recipient is the age public key that encrypts it, or several with commas between them; empty for no encryption.
	Recipient string
	// ClusterName is recorded in the backup. Unless it is empty, no backup begins in a location with that of another cluster.
	ClusterName string
	// BacklogBytes is how large the raft log may grow to keep changes that are not in the backup.
	BacklogBytes uint64
}

const defaultProgressInterval = 10 * time.Minute

// Default returns etcd's defaults, with CompareMembers.
func Default() Config {
	return Config{
		Name:                       "default",
		ListenClientURLs:           []string{"http://localhost:2379"},
		AdvertiseClientURLs:        []string{"http://localhost:2379"},
		ListenPeerURLs:             []string{"http://localhost:2380"},
		InitialAdvertisePeerURLs:   []string{"http://localhost:2380"},
		InitialClusterToken:        "etcd-cluster",
		InitialClusterState:        "new",
		CompareMembers:             true,
		Discovery:                  discovery.Default(),
		TLSMinVersion:              "TLS1.2",
		SelfSignedCertValidity:     1,
		HeartbeatInterval:          100 * time.Millisecond,
		ElectionTimeout:            time.Second,
		InitialElectionTickAdvance: true,
		SnapshotCount:              10000,
		SnapshotCatchUpEntries:     5000,
		MaxRequestBytes:            1536 * 1024,
		MaxTxnOps:                  128,
		MaxConcurrentStreams:       1<<32 - 1,
		GRPCKeepAliveMinTime:       5 * time.Second,
		GRPCKeepAliveInterval:      2 * time.Hour,
		GRPCKeepAliveTimeout:       20 * time.Second,

		WatchProgressNotifyInterval: defaultProgressInterval,

		AuthToken:    "simple",
		AuthTokenTTL: 5 * time.Minute,
		BcryptCost:   bcrypt.DefaultCost,

		StrictReconfigCheck: true,
		MaxLearners:         1,

		AutoCompactionMode:      "periodic",
		AutoCompactionRetention: "0",
		CompactHashCheckTime:    time.Minute,

		WarningUnaryRequestDuration: 300 * time.Millisecond,
		WarningApplyDuration:        100 * time.Millisecond,

		ClientFront: frontOwn, EnableGRPCGateway: true,
		CORS:          []string{"*"},
		HostWhitelist: []string{"*"},

		Archive: Archive{Every: 10 * time.Second, Keep: 7 * 24 * time.Hour, BacklogBytes: 2 << 30},
	}
}
