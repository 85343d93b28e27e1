package kvserver

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/crypto/bcrypt"

	"muster/kvserver/hint"
	"muster/kvserver/internal/base/memberid"
	"muster/kvserver/sockets"
	"muster/kvserver/tlsfiles"
)

const (
	metricsURLs    = "--listen-metrics-urls"
	clientHTTPURLs = "--listen-client-http-urls"
	clientPair     = "--cert-file and --key-file"
	peerPair       = "--peer-cert-file and --peer-key-file"
)

// Validate returns every problem that StartContext would find in the configuration
// before it reads or writes anything.
func (c Config) Validate() error { return c.check() }

// check is Validate, and sets the data directory.
func (c *Config) check() error {
	var errs []error
	complain := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.Name == "" {
		errs = append(errs, hint.Add(errors.New("--name is empty"), "set it to the name of this member in --initial-cluster"))
	}
	if c.DataDir == "" {
		c.DataDir = c.Name + ".etcd"
	}
	if c.ElectionTimeout < 5*c.HeartbeatInterval {
		complain("--election-timeout %v must be at least five times --heartbeat-interval %v", c.ElectionTimeout, c.HeartbeatInterval)
	}
	if c.ElectionTimeout > 50*time.Second {
		complain("--election-timeout %v must be at most 50s", c.ElectionTimeout)
	}
	if c.HeartbeatInterval < 10*time.Millisecond {
		complain("--heartbeat-interval %v must be at least 10ms", c.HeartbeatInterval)
	}
	if c.BcryptCost < bcrypt.MinCost || c.BcryptCost > bcrypt.MaxCost {
		complain("--bcrypt-cost %d must be between %d and %d", c.BcryptCost, bcrypt.MinCost, bcrypt.MaxCost)
	}
	if c.AuthTokenTTL <= 0 {
		complain("--auth-token-ttl %v must be greater than 0", c.AuthTokenTTL)
	}
	if c.CorruptCheckTime < 0 {
		errs = append(errs, hint.Add(fmt.Errorf("--corrupt-check-time %v is negative", c.CorruptCheckTime), "use 0 to disable the check"))
	}
	if c.CompactHashCheckTime <= 0 {
		complain("--compact-hash-check-time %v must be greater than 0", c.CompactHashCheckTime)
	}
	if _, err := c.retention(); err != nil {
		errs = append(errs, err)
	}
	if err := c.Discovery.Check(c.InitialCluster); err != nil {
		errs = append(errs, err)
	}
	if err := c.checkState(); err != nil {
		errs = append(errs, err)
	}
	if err := c.Archive.check(); err != nil {
		errs = append(errs, err)
	}
	lists := []struct {
		flag  string
		urls  []string
		files tlsfiles.Files
		pair  string // the flags of the certificate and its key
	}{
		{"--listen-client-urls", c.ListenClientURLs, c.ClientTLS, clientPair},
		{clientHTTPURLs, c.ListenClientHTTPURLs, c.ClientTLS, clientPair},
		{"--advertise-client-urls", c.AdvertiseClientURLs, c.ClientTLS, clientPair},
		{"--listen-peer-urls", c.ListenPeerURLs, c.PeerTLS, peerPair},
		{"--initial-advertise-peer-urls", c.InitialAdvertisePeerURLs, c.PeerTLS, peerPair},
		{metricsURLs, c.ListenMetricsURLs, c.ClientTLS, clientPair},
	}
	for _, list := range lists {
		if len(list.urls) == 0 && list.flag != metricsURLs && list.flag != clientHTTPURLs {
			complain("%s is empty", list.flag)
		}
		for _, raw := range list.urls {
			if _, err := memberid.CheckURL(raw); err != nil {
				complain("%s: %w", list.flag, err)
			} else if sockets.Secure(raw) && !list.files.Enabled() && !list.files.Auto {
				errs = append(errs, hint.Add(fmt.Errorf("%s contains %s, but there is no certificate", list.flag, raw), "pass %s", list.pair))
			}
		}
	}
	for _, raw := range c.ListenClientHTTPURLs {
		if slices.Contains(c.ListenClientURLs, raw) {
			complain("cannot bind both --listen-client-urls and --listen-client-http-urls on the same url %s", raw)
		}
	}
	return errors.Join(errs...)
}

// stateExisting is the --initial-cluster-state of a member that joins a running
// cluster. As in etcd it matters only while the data directory is empty.
const (
	stateNew      = "new"
	stateExisting = "existing"
)

func (c *Config) checkState() error {
	if c.InitialClusterState != stateNew && c.InitialClusterState != stateExisting {
		return fmt.Errorf("--initial-cluster-state %q must be new or existing", c.InitialClusterState)
	}
	return nil
}
