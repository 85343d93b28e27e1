package kvserver

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"muster/kvserver/hint"
	"muster/kvserver/internal/backup/etcdsnap"
	"muster/kvserver/test/support/etcd37"
	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/testclient"
	"muster/kvserver/test/support/wait"
)

// etcd's recovery procedure: "etcdutl snapshot restore" creates a data directory for
// every member, and the members start without --initial-cluster.
func TestStartAfterEtcdutlRestore(t *testing.T) {
	t.Parallel()
	etcd := etcd37.Start(t, nil)
	path, hash := saved(t, etcd, 50)
	var configs []Config
	var cluster []string
	for i := range 3 {
		config := single(t)
		config.Name = fmt.Sprint("m", i)
		peer := "http://" + loopback.Address(t)
		config.ListenPeerURLs = []string{peer}
		cluster = append(cluster, config.Name+"="+peer)
		configs = append(configs, config)
	}
	var stops []func()
	for _, config := range configs {
		if err := snapshot.NewV3(zap.NewNop()).Restore(snapshot.RestoreConfig{
			SnapshotPath: path, Name: config.Name, OutputDataDir: config.DataDir, PeerURLs: config.ListenPeerURLs,
			InitialCluster: strings.Join(cluster, ","), InitialClusterToken: "restored",
		}); err != nil {
			t.Fatal(err)
		}
		wrong := config
		wrong.Name = "other"
		if _, err := Start(wrong); err == nil || hint.Of(err) != "pass --name="+config.Name {
			t.Fatalf("a member with another name: %v", err)
		}
		_, stop := start(t, config)
		stops = append(stops, stop)
	}
	for range 2 { // the second time with their own data
		for i, stop := range stops {
			stop()
			if err := os.RemoveAll(filepath.Join(configs[i].DataDir, "restore")); err != nil {
				t.Fatal(err)
			}
		}
		var servers []*Server
		for i, config := range configs {
			server, stop := start(t, config)
			servers, stops[i] = append(servers, server), stop
		}
		for _, server := range servers {
			awaitReady(t, server)
			conn := testclient.Connect(t, addressOf(server))
			wait.Eventually(t, "the member answers", func() bool {
				_, err := pb.NewKVClient(conn).Put(t.Context(), &pb.PutRequest{Key: []byte("k")})
				return err == nil
			})
			sameKeys(t, server, hash)
			if members := server.replica.Machine().Members(); len(members) != 3 {
				t.Errorf("%d members", len(members))
			}
		}
	}
}

// The data of an etcd that has run is refused, with the commands for the migration.
func TestUsedEtcdData(t *testing.T) {
	t.Parallel()
	var dir string
	etcd := etcd37.Start(t, func(etcd *embed.Config) { dir = etcd.Dir })
	if _, err := pb.NewKVClient(testclient.Connect(t, etcd)).Put(t.Context(), &pb.PutRequest{Key: []byte("k")}); err != nil {
		t.Fatal(err)
	}
	config := single(t)
	config.DataDir = dir
	_, err := Start(config)
	if !errors.Is(err, etcdsnap.ErrUsed) || !strings.Contains(hint.Of(err), "etcdctl snapshot save") {
		t.Errorf("error %v, hint %q", err, hint.Of(err))
	}
	if !etcdsnap.IsMember(filepath.Join(dir, "member")) {
		t.Error("the data of etcd was moved")
	}
}

// The restore is for two members. The second start is that of a copy under another name.
func TestForceNewClusterAfterEtcdutlRestore(t *testing.T) {
	t.Parallel()
	etcd := etcd37.Start(t, nil)
	path, hash := saved(t, etcd, 50)
	config, other := single(t), "http://"+loopback.Address(t)
	if err := snapshot.NewV3(zap.NewNop()).Restore(snapshot.RestoreConfig{
		SnapshotPath: path, Name: "a", OutputDataDir: config.DataDir, PeerURLs: config.InitialAdvertisePeerURLs,
		InitialCluster: "a=" + config.InitialAdvertisePeerURLs[0] + ",b=" + other,
	}); err != nil {
		t.Fatal(err)
	}
	for i, name := range []string{"a", "copy", "copy"} {
		config.Name, config.InitialCluster, config.InitialClusterToken, config.ForceNewCluster = name, "", name, i < 2
		server, stop := start(t, config)
		awaitReady(t, server)
		sameKeys(t, server, hash)
		if members := server.replica.Machine().Members(); len(members) != 1 || members[0].Name != name {
			t.Errorf("start %d: the members are %v", i, members)
		}
		stop()
	}
}

// Kubernetes' manual restores without a name. Other guides then replace only the directory member.
func TestUsualEtcdutlRestores(t *testing.T) {
	t.Parallel()
	etcd := etcd37.Start(t, nil)
	path, hash := saved(t, etcd, 50)
	config := single(t)
	config.Name, config.InitialCluster = "node1", ""
	for round := range 3 {
		dir, member := t.TempDir(), filepath.Join(config.DataDir, "member")
		err := snapshot.NewV3(zap.NewNop()).Restore(snapshot.RestoreConfig{
			SnapshotPath: path, Name: "default", OutputDataDir: dir, PeerURLs: []string{"http://localhost:2380"}, InitialCluster: "default=http://localhost:2380",
		})
		if err := errors.Join(err, os.RemoveAll(member), os.CopyFS(member, os.DirFS(filepath.Join(dir, "member")))); err != nil {
			t.Fatal(err)
		}
		server, stop := start(t, config)
		awaitReady(t, server)
		sameKeys(t, server, hash)
		if members := server.replica.Machine().Members(); len(members) != 1 || members[0].Name != "node1" || !slices.Equal(members[0].PeerURLs, config.InitialAdvertisePeerURLs) {
			t.Errorf("the members are %v", members)
		}
		stop()
		if kept, _ := filepath.Glob(filepath.Join(config.DataDir, "*.before-restore-*", "kv")); len(kept) != round {
			t.Errorf("after %d restores over data, these stores are kept: %v", round, kept)
		}
	}
}
