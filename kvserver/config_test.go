package kvserver

import (
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/kvserver/internal/base/memberid"
	"muster/kvserver/internal/replica"
)

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

func TestConfigSaysEverythingThatIsWrong(t *testing.T) {
	for name, test := range map[string]struct {
		spoil func(*Config)
		want  []string
	}{
		"the defaults":     {func(*Config) {}, nil},
		"no name":          {func(c *Config) { c.Name = "" }, []string{"--name is empty"}},
		"short election":   {func(c *Config) { c.ElectionTimeout = 499 * time.Millisecond }, []string{"--election-timeout 499ms must be at least five times --heartbeat-interval 100ms"}},
		"long election":    {func(c *Config) { c.ElectionTimeout = 51 * time.Second }, []string{"--election-timeout 51s must be at most 50s"}},
		"short heartbeat":  {func(c *Config) { c.HeartbeatInterval = time.Millisecond }, []string{"--heartbeat-interval 1ms must be at least 10ms"}},
		"two on one URL":   {func(c *Config) { c.ListenClientHTTPURLs = c.ListenClientURLs }, []string{"cannot bind both --listen-client-urls and --listen-client-http-urls on the same url http://localhost:2379"}},
		"no such state":    {func(c *Config) { c.InitialClusterState = "old" }, []string{`--initial-cluster-state "old" must be new or existing`}},
		"no URL":           {func(c *Config) { c.ListenClientURLs = nil }, []string{"--listen-client-urls is empty"}},
		"https, no files":  {func(c *Config) { c.ListenPeerURLs = []string{"https://127.0.0.1:1"} }, []string{"--listen-peer-urls contains https://127.0.0.1:1, but there is no certificate"}},
		"no port":          {func(c *Config) { c.AdvertiseClientURLs = []string{"http://host"} }, []string{`--advertise-client-urls: "http://host": host and port are required`}},
		"bad metrics URL":  {func(c *Config) { c.ListenMetricsURLs = []string{"ftp://x:1"} }, []string{"--listen-metrics-urls: ", "the scheme must be http, https, unix or unixs"}},
		"metrics, no cert": {func(c *Config) { c.ListenMetricsURLs = []string{"https://127.0.0.1:1"} }, []string{"--listen-metrics-urls contains https://127.0.0.1:1, but there is no certificate"}},
		"a weak hash":      {func(c *Config) { c.BcryptCost = 3 }, []string{"--bcrypt-cost 3 must be between 4 and 31"}},
		"no token's life":  {func(c *Config) { c.AuthTokenTTL = 0 }, []string{"--auth-token-ttl 0s must be greater than 0"}},
		"many at once": {func(c *Config) { c.Name, c.ListenPeerURLs, c.ElectionTimeout = "", nil, 0 }, []string{
			"--name is empty", "--listen-peer-urls is empty", "--election-timeout 0s",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			config := Default()
			config.DataDir, config.Logger = t.TempDir(), discard()
			test.spoil(&config)
			err := config.check()
			if (err == nil) != (len(test.want) == 0) {
				t.Fatalf("error %v, want %q", err, test.want)
			}
			for _, want := range test.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("error %q does not say %q", err, want)
				}
			}
		})
	}
}

// A configuration of etcd may allow larger requests than the raft log of musterd.
func TestRequestsFitTheLog(t *testing.T) {
	for asked, want := range map[int]int{1000: 1000, replica.MaxRequestBytes: replica.MaxRequestBytes, 1 << 30: replica.MaxRequestBytes} {
		var said strings.Builder
		config := Default()
		config.MaxRequestBytes, config.Logger = asked, slog.New(slog.NewTextHandler(&said, nil))
		if got := config.limits().MaxRequestBytes; got != want {
			t.Errorf("--max-request-bytes %d allows %d, want %d", asked, got, want)
		}
		if warned := strings.Contains(said.String(), "--max-request-bytes"); warned != (asked != want) {
			t.Errorf("--max-request-bytes %d: the log says %q", asked, &said)
		}
	}
}

// A member with data ignores --initial-cluster-state.
func TestMemberWithDataIgnoresTheState(t *testing.T) {
	t.Parallel()
	config := single(t)
	run := func() {
		server, err := Start(config)
		if err != nil {
			t.Fatal(err)
		}
		select {
		case <-server.Ready():
		case err := <-server.Replica().Failed():
			t.Fatal(err)
		case <-time.After(30 * time.Second):
			t.Fatal("not ready")
		}
		for range 2 {
			if err := server.Close(); err != nil {
				t.Errorf("close: %v", err)
			}
		}
	}
	run()
	config.InitialClusterState = "existing"
	run()
}

func TestJoiningNeedsSomebodyToJoin(t *testing.T) {
	t.Parallel()
	config := single(t)
	config.InitialClusterState = stateExisting
	if server, err := Start(config); err == nil || !strings.Contains(err.Error(), "--initial-cluster lists no other member") {
		if err == nil {
			_ = server.Close()
		}
		t.Errorf("a member joined a cluster without other members: %v", err)
	}
}

func TestStartFails(t *testing.T) {
	t.Parallel()
	taken := single(t)
	server, err := Start(taken)
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	for name, test := range map[string]struct {
		spoil  func(*Config)
		want   error
		saying string
	}{
		"client port in use": {func(c *Config) { c.ListenClientURLs = []string{"http://" + server.clients[0].Addr().String()} }, nil, "listen for clients on 127.0.0.1:"},
		"data dir in use":    {func(c *Config) { c.DataDir = taken.DataDir }, nil, "open the database"},
		"not a member": {
			func(c *Config) { c.InitialCluster = "other=http://127.0.0.1:1" }, memberid.ErrUnknownName, "--initial-cluster has other",
		},
		"no certificates": {
			func(c *Config) { c.PeerTLS.Cert, c.PeerTLS.Key = "/no/cert", "/no/key" }, nil, "peer certificates: read certificate /no/cert",
		},
		"foreign data": {func(c *Config) {
			c.DataDir, c.Name, c.InitialCluster = taken.DataDir, "b", "b=http://127.0.0.1:1"
		}, replica.ErrForeignData, "was created by member"},
	} {
		t.Run(name, func(t *testing.T) {
			config := single(t)
			test.spoil(&config)
			failed, err := Start(config)
			if err == nil {
				_ = failed.Close()
				t.Fatal("started")
			}
			if test.want != nil && !errors.Is(err, test.want) {
				t.Errorf("error %q is not %q", err, test.want)
			}
			if !strings.Contains(err.Error(), test.saying) {
				t.Errorf("error %q does not say %q", err, test.saying)
			}
		})
	}
}

// The raft log can be on another disk. The data directory contains a link to it.
func TestLogOnADiskOfItsOwn(t *testing.T) {
	t.Parallel()
	config := single(t)
	config.WALDir = filepath.Join(t.TempDir(), "wal")
	for _, again := range []string{config.WALDir, ""} {
		config.WALDir = again
		server, err := Start(config)
		if err != nil {
			t.Fatal(err)
		}
		select {
		case <-server.Ready():
		case <-time.After(30 * time.Second):
			t.Fatal("not ready")
		}
		if err := server.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestMarginOfTheQuota(t *testing.T) {
	for quota, want := range map[int64]int64{1000 << 20: 900 << 20, 4 << 20: 5 << 19, 1 << 20: 1 << 19, -1: 1<<63 - 1} {
		config := Default()
		config.QuotaBackendBytes = quota
		if got := config.disarmBelow(); got != want {
			t.Errorf("with a quota of %d the alarm ends at %d, want %d", quota, got, want)
		}
	}
}
