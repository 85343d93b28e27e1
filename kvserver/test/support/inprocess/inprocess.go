// Package inprocess runs members in the process of a test.
package inprocess

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"muster/kvserver"
	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/tier"
	"muster/kvserver/test/support/wait"
)

// Configs returns the configurations of the members m0, m1, ... of a new cluster on loopback.
func Configs(t testing.TB, n int) []kvserver.Config {
	t.Helper()
	tier.Slow(t)
	configs := make([]kvserver.Config, n)
	var initial []string
	for i := range configs {
		c := kvserver.Default()
		c.Name, c.DataDir = fmt.Sprint("m", i), filepath.Join(t.TempDir(), "data")
		c.Logger, c.BcryptCost = slog.New(slog.DiscardHandler), bcrypt.MinCost
		client, peer := "http://"+loopback.Address(t), "http://"+loopback.Address(t)
		c.ListenClientURLs, c.AdvertiseClientURLs = []string{client}, []string{client}
		c.ListenPeerURLs, c.InitialAdvertisePeerURLs = []string{peer}, []string{peer}
		configs[i], initial = c, append(initial, c.Name+"="+peer)
	}
	for i := range configs {
		configs[i].InitialCluster = strings.Join(initial, ",")
	}
	return configs
}

// Start starts members and waits until all are ready. They stop with the test at the latest.
func Start(t testing.TB, configs ...kvserver.Config) []*kvserver.Server {
	t.Helper()
	var servers []*kvserver.Server
	for _, config := range configs {
		server, err := kvserver.Start(config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := server.Close(); err != nil {
				t.Error(err)
			}
		})
		servers = append(servers, server)
	}
	for i, server := range servers {
		select {
		case <-server.Ready():
		case err := <-server.Replica().Failed():
			t.Fatalf("%s failed: %v", configs[i].Name, err)
		case <-time.After(wait.Patience):
			t.Fatalf("%s is not ready after %v", configs[i].Name, wait.Patience)
		}
	}
	return servers
}

// StartCluster starts n members, and returns them with their client URLs. change, unless nil,
// adjusts the configuration of each.
func StartCluster(t testing.TB, n int, change func(i int, config *kvserver.Config)) (servers []*kvserver.Server, endpoints []string) {
	t.Helper()
	configs := Configs(t, n)
	for i := range configs {
		if change != nil {
			change(i, &configs[i])
		}
		endpoints = append(endpoints, configs[i].ListenClientURLs[0])
	}
	return Start(t, configs...), endpoints
}
