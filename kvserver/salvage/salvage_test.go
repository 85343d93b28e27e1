package salvage

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"muster/kvserver"
	"muster/kvserver/hint"
	"muster/kvserver/test/support/inprocess"
	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/processes"
)

const patience = time.Minute

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, dir, restored string) (*kvserver.Server, *clientv3.Client) {
	t.Helper()
	servers, endpoints := inprocess.StartCluster(t, 1, func(_ int, c *kvserver.Config) { c.DataDir, c.RestoreSnapshot = dir, restored })
	return servers[0], connect(t, endpoints[0])
}

func connect(t *testing.T, endpoint string) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()})
	check(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

const keys = 300

// fill writes keys, one of them with a lease and one of them twice.
func fill(t *testing.T, client *clientv3.Client) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	lease, err := client.Grant(ctx, 3600)
	check(t, err)
	for i := range keys {
		_, err := client.Put(ctx, fmt.Sprintf("k%03d", i), fmt.Sprint(i), clientv3.WithLease(lease.ID*clientv3.LeaseID(i%2)))
		check(t, err)
	}
	_, err = client.Put(ctx, "k000", "again")
	check(t, err)
}

// mustHaveAll starts a member from a snapshot and compares it with what fill has written.
func mustHaveAll(t *testing.T, file string) {
	t.Helper()
	server, client := start(t, filepath.Join(t.TempDir(), "restored"), file)
	defer server.Close() //nolint:errcheck // it is only a reader of the snapshot
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	all, err := client.Get(ctx, "k", clientv3.WithPrefix())
	check(t, err)
	leases, err := client.Leases(ctx)
	check(t, err)
	if all.Count != keys || string(all.Kvs[0].Value) != "again" || all.Kvs[0].Version != 2 || all.Kvs[1].Lease == 0 || len(leases.Leases) != 1 {
		t.Errorf("the snapshot has %d keys, the first is %v, and %d leases", all.Count, all.Kvs[0], len(leases.Leases))
	}
}

// sumOf identifies everything in a directory.
func sumOf(t *testing.T, dir string) string {
	t.Helper()
	sum := sha256.New()
	check(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		text, err := os.ReadFile(path)
		fmt.Fprintf(sum, "%s %x\n", path, sha256.Sum256(text))
		return err
	}))
	return fmt.Sprintf("%x", sum.Sum(nil))
}

func TestMusterd(t *testing.T) {
	dir, file := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "snapshot.db")
	server, client := start(t, dir, "")
	fill(t, client)
	options := Options{Dir: dir, File: file, Logger: slog.New(slog.DiscardHandler)}
	if _, err := Run(context.Background(), options); err == nil || hint.Of(err) != "stop it first" {
		t.Errorf("a running member: %v", err)
	}
	check(t, server.Close())
	before := sumOf(t, dir)
	state, err := Run(context.Background(), options)
	check(t, err)
	if state.Index < keys || state.Term == 0 || state.Time == nil || state.Voters != 1 || !state.Votes || time.Since(*state.Time) > patience || state.Server != "musterd" {
		t.Errorf("state %+v", state)
	}
	inspected, err := Run(context.Background(), Options{Dir: dir, Logger: options.Logger})
	check(t, err)
	if inspected.Index != state.Index || inspected.Term != state.Term {
		t.Errorf("inspected %+v, saved %+v", inspected, state)
	}
	var streamed bytes.Buffer
	check(t, Stream(t.Context(), options, &streamed))
	saved, err := os.ReadFile(file)
	check(t, err)
	if want := append(fmt.Appendln(nil, len(saved)), saved...); !bytes.Equal(streamed.Bytes(), want) {
		t.Errorf("the stream has %d bytes, and differs from the file of %d bytes", streamed.Len(), len(saved))
	}
	if after := sumOf(t, dir); after != before {
		t.Error("the data directory has changed")
	}
	if _, err := os.Stat(dir + workSuffix); !os.IsNotExist(err) {
		t.Errorf("the copy remains: %v", err)
	}
	mustHaveAll(t, file)
}

func TestLostLog(t *testing.T) {
	for _, pattern := range []string{"log/*", "log/*.wal", "log/wal-meta.db", "kv/*"} {
		t.Run(pattern, func(t *testing.T) {
			dir, file := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "snapshot.db")
			server, client := start(t, dir, "")
			fill(t, client)
			check(t, server.Close())
			names, err := filepath.Glob(filepath.Join(dir, pattern))
			check(t, err)
			for _, name := range names {
				check(t, os.RemoveAll(name))
			}
			state, err := Run(context.Background(), Options{Dir: dir, File: file, Logger: slog.New(slog.DiscardHandler)})
			if pattern == "kv/*" {
				if err == nil || !strings.Contains(err.Error(), "its database is missing") {
					t.Errorf("error %v", err)
				}
				return
			}
			check(t, err)
			if !state.LogLost || state.Revision != 0 || state.Reached < keys {
				t.Errorf("state %+v", state)
			}
		})
	}
}

func TestEtcd(t *testing.T) {
	program := processes.Etcd(t)
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "snapshot.db")
	var members []*embed.Etcd
	var founders []string
	configs := make([]*embed.Config, 3)
	for i := range configs {
		c := embed.NewConfig()
		c.Name, c.Dir, c.LogLevel = fmt.Sprint("m", i), filepath.Join(dir, fmt.Sprint(i)), "fatal"
		client, peer := url.URL{Scheme: "http", Host: loopback.Address(t)}, url.URL{Scheme: "http", Host: loopback.Address(t)}
		c.ListenClientUrls, c.AdvertiseClientUrls = []url.URL{client}, []url.URL{client}
		c.ListenPeerUrls, c.AdvertisePeerUrls = []url.URL{peer}, []url.URL{peer}
		founders = append(founders, c.Name+"="+peer.String())
		configs[i] = c
	}
	for _, c := range configs {
		c.InitialCluster = strings.Join(founders, ",")
		member, err := embed.StartEtcd(c)
		check(t, err)
		members = append(members, member)
	}
	<-members[0].Server.ReadyNotify()
	<-members[1].Server.ReadyNotify()
	var emptyStore bytes.Buffer
	early := members[1].Server.Backend().Snapshot()
	_, err := early.WriteTo(&emptyStore)
	check(t, errors.Join(err, early.Close()))
	fill(t, connect(t, configs[0].AdvertiseClientUrls[0].String()))
	for _, member := range members {
		member.Close()
	}
	// As after a power loss: only the log has the last writes, and not their commit.
	check(t, setCommitted(filepath.Join(configs[1].Dir, "member", "wal"), keys/2))
	check(t, os.WriteFile(filepath.Join(configs[1].Dir, "member", "snap", "db"), emptyStore.Bytes(), 0o600))
	before := sumOf(t, configs[1].Dir)
	if _, err := Run(context.Background(), Options{Dir: configs[1].Dir, File: file}); err == nil || !strings.Contains(hint.Of(err), "--etcd") {
		t.Errorf("without a program: %v", err)
	}
	state, err := Run(context.Background(), Options{Dir: configs[1].Dir, File: file, Etcd: program})
	check(t, err)
	if state.Index < keys || state.Term == 0 || state.Server != "etcd" {
		t.Errorf("state %+v", state)
	}
	if after := sumOf(t, configs[1].Dir); after != before {
		t.Error("the data directory has changed")
	}
	mustHaveAll(t, file)
	mustDescribeAndStream(t, Options{Dir: configs[0].Dir, Etcd: program})
	for i, damage := range []struct {
		file, want string
		size       int
	}{{"snap/db", "invalid database", 1 << 20}, {"wal/0000000000000000-0000000000000000.wal", "write-ahead log", 0}} {
		check(t, os.WriteFile(filepath.Join(configs[i].Dir, "member", damage.file), make([]byte, damage.size), 0o600))
		if _, err := Run(context.Background(), Options{Dir: configs[i].Dir}); err == nil || !strings.Contains(err.Error(), damage.want) {
			t.Errorf("with a damaged %s: %v", damage.file, err)
		}
	}
}

// mustDescribeAndStream is for an etcd of three members that has stopped after fill.
func mustDescribeAndStream(t *testing.T, o Options) {
	t.Helper()
	state, err := Run(t.Context(), o)
	check(t, err)
	if state.Revision != keys+2 || state.Voters != 3 || !state.Votes {
		t.Errorf("state %+v", state)
	}
	var stream bytes.Buffer
	check(t, Stream(t.Context(), o, &stream))
	size, content, _ := bytes.Cut(stream.Bytes(), []byte("\n"))
	if string(size) != fmt.Sprint(len(content)) {
		t.Errorf("%d bytes follow the size %s", len(content), size)
	}
	file := filepath.Join(t.TempDir(), "streamed.db")
	check(t, os.WriteFile(file, content, 0o600))
	mustHaveAll(t, file)
}
