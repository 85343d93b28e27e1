package kvserver

import (
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/pkg/v3/runtime"

	"muster/kvserver/internal/api/etcdapi"
	"muster/kvserver/internal/base/memberid"
	"muster/kvserver/internal/network/clientport"
	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/internal/replica"
	"muster/kvserver/report"
	"muster/kvserver/sockets"
	"muster/kvserver/tlsfiles"
)

// snapshotBytes truncates the log even if it has few entries: entries differ in
// size, and every byte above the last snapshot is read again at start.
const snapshotBytes = 64 << 20

// discover looks up the initial members, unless this member already has data.
func (c *Config) discover(ctx context.Context) error {
	if !c.Discovery.Wanted() {
		return nil
	}
	if c.Discovery.Service.Token != "" {
		c.InitialClusterToken = c.Discovery.Service.Token
	}
	known, err := replica.LoadIdentity(c.DataDir)
	if err != nil || known != nil && known.Founded {
		return err
	}
	c.InitialCluster, c.InitialClusterToken, err = c.Discovery.Founders(ctx, c.Name, c.InitialAdvertisePeerURLs, c.InitialClusterToken, c.Logger)
	return err
}

// member returns the cluster with its initial members, and this member.
func (c *Config) member() (memberid.Cluster, memberid.Peer, error) {
	text := c.InitialCluster
	if text == "" {
		var own []string
		for _, peerURL := range c.InitialAdvertisePeerURLs {
			own = append(own, c.Name+"="+peerURL)
		}
		text = strings.Join(own, ",")
	}
	cluster, err := memberid.ParseInitialCluster(text, c.InitialClusterToken)
	if err != nil {
		return cluster, memberid.Peer{}, err
	}
	cluster.Token, _ = report.SplitToken(cluster.Token)
	self, err := cluster.ByName(c.Name)
	return cluster, self, err
}

func (c *Config) replica(connections *tlsfiles.Connections) (replica.Config, error) {
	cluster, self, err := c.member()
	if err != nil {
		return replica.Config{}, err
	}
	config := replica.Config{
		Dir: c.DataDir, Cluster: cluster, Self: self, ClientURLs: c.AdvertiseClientURLs,
		ElectionTimeout: c.ElectionTimeout, HastenElection: c.InitialElectionTickAdvance, HandOverWhenSlow: c.HandOverWhenSlow,
		ForceNewCluster: c.ForceNewCluster, StrictReconfig: c.StrictReconfigCheck, MaxLearners: c.MaxLearners,
		SnapshotEntries: c.SnapshotCount, SnapshotBytes: snapshotBytes, TrailingEntries: c.SnapshotCatchUpEntries,
		BacklogBytes: c.Archive.backlogBytes(),
		LogDir:       c.WALDir,
		CompressLog:  c.CompressRaftLog,
		SlowApply:    c.WarningApplyDuration,
		Logger:       c.Logger,
		Platform:     c.Platform,
	}
	for _, raw := range c.ListenPeerURLs {
		config.PeerListen = append(config.PeerListen, sockets.Address(raw))
	}
	if c.PeerTLS.Enabled() || c.PeerTLS.Auto {
		credentials, err := c.credentials(c.PeerTLS, "peer", c.ListenPeerURLs)
		if err != nil {
			return config, fmt.Errorf("peer certificates: %w", err)
		}
		config.ServerTLS, config.ClientTLS = credentials.Server(peerport.Protocols()...), credentials.Client()
		config.SeparateClientCert = c.PeerTLS.ClientCert != ""
		config.CheckAddress, config.Secured = credentials.CheckAddress, connections.Tracker(credentials)
	}
	return config, nil
}

// clientTLS is nil when clients are served without TLS.
func (c *Config) clientTLS(connections *tlsfiles.Connections) (*tls.Config, func(*tls.Conn), error) {
	if !c.ClientTLS.Enabled() && !c.ClientTLS.Auto {
		return nil, nil, nil
	}
	credentials, err := c.credentials(c.ClientTLS, "client", slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs))
	if err != nil {
		return nil, nil, fmt.Errorf("client port certificates: %w", err)
	}
	return credentials.MonitoredServer(clientport.Protocols()...), connections.Tracker(credentials), nil
}

// maxClients reserves some of the process's file descriptors for the log and the
// store, as etcd does.
func maxClients() int {
	const reserved = 150
	limit, err := runtime.FDLimit()
	if err != nil || limit <= 2*reserved {
		return 0
	}
	return int(min(limit-reserved, math.MaxInt32))
}

// credentials loads the certificates of a port. Missing ones are generated for the
// hosts in the URLs if Auto is set.
func (c *Config) credentials(files tlsfiles.Files, port string, urls []string) (*tlsfiles.Credentials, error) {
	files.CipherSuites, files.MinVersion, files.MaxVersion = c.CipherSuites, c.TLSMinVersion, c.TLSMaxVersion
	var hosts []string
	for _, raw := range urls {
		if network, address := sockets.Split(sockets.Address(raw)); network == "tcp" {
			hosts = append(hosts, address)
		} else {
			hosts = append(hosts, "localhost:0")
		}
	}
	files, err := files.SelfSign(filepath.Join(c.DataDir, "fixtures", port), hosts, c.SelfSignedCertValidity)
	if err != nil {
		return nil, err
	}
	return files.Open(c.Logger)
}

func (c *Config) limits() etcdapi.Limits {
	return etcdapi.Limits{
		MaxRequestBytes:      c.maxRequestBytes(),
		MaxTxnOps:            c.MaxTxnOps,
		QuotaBytes:           c.quota(),
		MaxConcurrentStreams: c.MaxConcurrentStreams,
		KeepAliveMinTime:     c.GRPCKeepAliveMinTime,
		KeepAliveInterval:    c.GRPCKeepAliveInterval,
		KeepAliveTimeout:     c.GRPCKeepAliveTimeout,
		MinLeaseTTL:          c.minLeaseTTL(),
		ElectionTimeout:      c.ElectionTimeout,
		RequestTimeout:       c.requestTimeout(),

		WatchProgressNotifyInterval: c.watchProgressInterval(),
	}
}

// maxRequestBytes returns the configured limit, but at most the limit of the raft
// log. etcd has no such limit, so an existing configuration may have a higher value.
func (c *Config) maxRequestBytes() int {
	if c.MaxRequestBytes <= replica.MaxRequestBytes {
		return c.MaxRequestBytes
	}
	c.Logger.Warn("--max-request-bytes is above the limit of the raft log; using the limit", "configured", c.MaxRequestBytes, "limit", replica.MaxRequestBytes)
	return replica.MaxRequestBytes
}

// quota is etcd's rule: 0 is its default.
func (c *Config) quota() int64 {
	if c.QuotaBackendBytes == 0 {
		return 2 << 30
	}
	return c.QuotaBackendBytes
}

func (c *Config) watchProgressInterval() time.Duration {
	if c.WatchProgressNotifyInterval <= 0 {
		return defaultProgressInterval
	}
	return max(c.WatchProgressNotifyInterval, 100*time.Millisecond)
}

// minLeaseTTL is etcd's rule (server/etcdserver/server.go): one and a half
// election timeouts, in whole seconds.
func (c *Config) minLeaseTTL() int64 {
	ticks := int64(c.ElectionTimeout / c.HeartbeatInterval)
	return int64(math.Ceil(float64(3*ticks/2) * c.HeartbeatInterval.Seconds()))
}

// requestTimeout is etcd's: long enough for a slow disk and two elections.
func (c *Config) requestTimeout() time.Duration { return 5*time.Second + 2*c.ElectionTimeout }
