package etcd37

import (
	"net/url"
	"path/filepath"
	"testing"

	"go.etcd.io/etcd/server/v3/embed"

	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/tier"
	"muster/kvserver/test/support/wait"
)

// Start runs an empty etcd of one member until the end of the test, and returns its address for
// clients without TLS. change, unless nil, adjusts its configuration.
func Start(t *testing.T, change func(*embed.Config)) (address string) {
	t.Helper()
	tier.Slow(t)
	config := embed.NewConfig()
	config.Dir = filepath.Join(t.TempDir(), "etcd")
	config.LogLevel, config.LogOutputs = "fatal", []string{filepath.Join(t.TempDir(), "etcd.log")}
	config.UnsafeNoFsync = true
	client, peer := url.URL{Scheme: "http", Host: loopback.Address(t)}, url.URL{Scheme: "http", Host: loopback.Address(t)}
	config.ListenClientUrls, config.AdvertiseClientUrls = []url.URL{client}, []url.URL{client}
	config.ListenPeerUrls, config.AdvertisePeerUrls = []url.URL{peer}, []url.URL{peer}
	config.InitialCluster = config.InitialClusterFromName(config.Name)
	if change != nil {
		change(config)
	}
	etcd, err := embed.StartEtcd(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(etcd.Close)
	wait.Eventually(t, "etcd is ready, and has migrated its storage", func() bool {
		select {
		case <-etcd.Server.ReadyNotify():
		default:
			return false
		}
		version := etcd.Server.StorageVersion()
		return version != nil && version.String() == "3.7.0"
	})
	return client.Host
}
