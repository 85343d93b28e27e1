package archive_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/jonboulle/clockwork"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"muster/kvserver"
	"muster/kvserver/archive"
	"muster/kvserver/test/support/inprocess"
	"muster/kvserver/test/support/wait"
)

const patience = time.Minute

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start runs members, one for each data directory.
func start(t *testing.T, change func(*kvserver.Config), dirs ...string) ([]*kvserver.Server, *clientv3.Client) {
	t.Helper()
	servers, endpoints := inprocess.StartCluster(t, len(dirs), func(i int, c *kvserver.Config) {
		c.DataDir = dirs[i]
		change(c)
	})
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	check(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return servers, client
}

func leader(t *testing.T, servers []*kvserver.Server) *kvserver.Server {
	t.Helper()
	var found *kvserver.Server
	wait.Eventually(t, "a leader", func() bool {
		for _, s := range servers {
			if _, leads := s.Replica().Leading(); leads {
				found = s
			}
		}
		return found != nil
	})
	return found
}

// awaitArchived waits until the archive has everything that was written.
func awaitArchived(t *testing.T, store archive.Store, servers []*kvserver.Server) {
	t.Helper()
	want, _ := leader(t, servers).Replica().Machine().Applied()
	wait.Eventually(t, fmt.Sprintf("entry %d in the archive", want), func() bool {
		spans, err := archive.History(context.Background(), store)
		check(t, err)
		return len(spans) > 0 && spans[len(spans)-1].Index >= want
	})
}

// restored returns a client of a new cluster with the state at a time.
func restored(t *testing.T, store archive.Store, at time.Time, identities ...age.Identity) (*clientv3.Client, *archive.State) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "snapshot.db")
	state, err := (archive.Point{At: at}).Save(context.Background(), store, file, identities)
	check(t, err)
	servers, client := start(t, func(c *kvserver.Config) { c.RestoreSnapshot = file }, filepath.Join(t.TempDir(), "restored"))
	t.Cleanup(func() { _ = servers[0].Close() })
	return client, state
}

func contents(t *testing.T, client *clientv3.Client) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	all, err := client.Get(ctx, "", clientv3.WithPrefix())
	check(t, err)
	var b strings.Builder
	for _, kv := range all.Kvs {
		fmt.Fprintf(&b, "%s=%s v%d c%d m%d l%x\n", kv.Key, kv.Value, kv.Version, kv.CreateRevision, kv.ModRevision, kv.Lease)
	}
	users, err := client.UserList(ctx)
	check(t, err)
	leases, err := client.Leases(ctx)
	check(t, err)
	fmt.Fprintf(&b, "users %q, %d leases", users.Users, len(leases.Leases))
	return b.String()
}

// The archive has every state of a cluster whose leader changes.
func TestEveryTimeCanBeRestored(t *testing.T) {
	t.Parallel()
	key, err := age.GenerateX25519Identity()
	check(t, err)
	place := archive.Place{URL: t.TempDir()}
	store, err := place.Open()
	check(t, err)
	var dirs []string
	for i := range 3 {
		dirs = append(dirs, filepath.Join(t.TempDir(), fmt.Sprint(i)))
	}
	servers, client := start(t, func(c *kvserver.Config) {
		c.Archive = kvserver.Archive{Place: place, Every: 20 * time.Millisecond, Keep: time.Hour, Recipient: key.Recipient().String()}
	}, dirs...)
	ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
	defer cancel()
	awaitArchived(t, store, servers) // the first snapshot
	type moment struct {
		at   time.Time
		want string
	}
	var moments []moment
	lease, err := client.Grant(ctx, 3600)
	check(t, err)
	_, err = client.UserAdd(ctx, "ann", "secret")
	check(t, err)
	for round := range 4 {
		for i := range 50 {
			_, err := client.Put(ctx, fmt.Sprintf("k%02d", i), fmt.Sprintf("%d-%d", round, i), clientv3.WithLease(lease.ID*clientv3.LeaseID(i%2)))
			check(t, err)
		}
		_, err = client.Delete(ctx, fmt.Sprintf("k%02d", round))
		check(t, err)
		moments = append(moments, moment{time.Now(), contents(t, client)})
		now := leader(t, servers)
		for _, other := range servers {
			if other != now {
				check(t, now.Replica().MoveLeader(ctx, other.Replica().Member()))
				break
			}
		}
	}
	awaitArchived(t, store, servers)
	for _, server := range servers {
		check(t, server.Close())
	}
	for _, m := range moments {
		client, state := restored(t, store, m.at, key)
		if got := contents(t, client); got != m.want {
			t.Errorf("at %v (%+v):\n%s\nwant\n%s", m.at, state, got, m.want)
		}
		if state.Time.After(m.at) {
			t.Errorf("the state of %v has a write of %v", m.at, state.Time)
		}
	}
	client, _ = restored(t, store, time.Time{}, key)
	if got := contents(t, client); got != moments[3].want {
		t.Errorf("the newest state:\n%s\nwant\n%s", got, moments[3].want)
	}
	file := filepath.Join(t.TempDir(), "refused.db")
	if _, err := (archive.Point{}).Save(ctx, store, file, nil); err == nil || !strings.Contains(err.Error(), "is encrypted") {
		t.Errorf("without the key: %v", err)
	}
	if _, err := (archive.Point{At: time.Now().Add(-time.Hour)}).Save(ctx, store, file, nil); err == nil ||
		!strings.Contains(err.Error(), "does not go back") {
		t.Errorf("an hour ago: %v", err)
	}
}

// While the store is unreachable the cluster goes on, also when its log no longer reaches
// back. Afterwards nothing is missing.
func TestStoreIsAway(t *testing.T) {
	t.Parallel()
	parent := t.TempDir()
	place := archive.Place{URL: filepath.Join(parent, "archive")}
	check(t, os.WriteFile(place.URL, nil, 0o600)) // no directory can be created there
	store, err := place.Open()
	check(t, err)
	servers, client := start(t, func(c *kvserver.Config) {
		c.Archive = kvserver.Archive{Place: place, Every: 20 * time.Millisecond, Keep: time.Hour}
		c.SnapshotCount, c.SnapshotCatchUpEntries = 100, 64
	}, filepath.Join(t.TempDir(), "data"))
	defer servers[0].Close() //nolint:errcheck // the archive is compared
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	write := func(value string) {
		t.Helper()
		for i := range 300 {
			_, err := client.Put(ctx, fmt.Sprintf("k%03d", i), value)
			check(t, err)
		}
	}
	write("one")
	check(t, os.Remove(place.URL))
	awaitArchived(t, store, servers)
	check(t, os.Rename(place.URL, place.URL+".away"))
	check(t, os.WriteFile(place.URL, nil, 0o600))
	write("two")
	write("three")
	wait.Eventually(t, "the log to be truncated", func() bool {
		_, err := servers[0].Replica().Committed(2, 1)
		return err != nil
	})
	check(t, errors.Join(os.Remove(place.URL), os.Rename(place.URL+".away", place.URL)))
	awaitArchived(t, store, servers)
	write("four")
	awaitArchived(t, store, servers)
	again, _ := restored(t, store, time.Time{})
	if got, want := contents(t, again), contents(t, client); got != want {
		t.Errorf("restored\n%s\nwant\n%s", got, want)
	}
}

// One member verifies the archive every day. A damaged object is reported, and replaced.
func TestArchiveIsVerified(t *testing.T) {
	t.Parallel()
	key, err := age.GenerateX25519Identity()
	check(t, err)
	t.Run("unencrypted", func(t *testing.T) { testVerification(t, "", key) })
	t.Run("encrypted", func(t *testing.T) { testVerification(t, key.Recipient().String(), key) })
}

func testVerification(t *testing.T, recipient string, key age.Identity) {
	s3, dir := newFaultyStore(t, clockwork.NewRealClock()), filepath.Join(t.TempDir(), "data")
	store, err := s3.place.Open()
	check(t, err)
	run := func() (*kvserver.Server, *clientv3.Client) {
		servers, client := start(t, func(c *kvserver.Config) {
			c.Archive = kvserver.Archive{Place: s3.place, Every: 20 * time.Millisecond, Keep: time.Hour, Recipient: recipient}
		}, dir)
		return servers[0], client
	}
	server, client := run()
	for i := range 100 {
		_, err := client.Put(context.Background(), fmt.Sprint(i%10), fmt.Sprint(i))
		check(t, err)
	}
	_, err = client.Compact(context.Background(), 50)
	check(t, err)
	verified := func() bool { return len(s3.find("/verified-")) > 0 }
	wait.Eventually(t, "a verification", verified)
	written := float64(time.Now().Unix())
	wait.Eventually(t, "a complete backup", func() bool { return metric(t, server, "muster_backup_complete_timestamp_seconds") > written })
	if got := metric(t, server, "muster_backup_damaged"); got != 0 {
		t.Errorf("muster_backup_damaged is %v", got)
	}
	check(t, server.Close())
	s3.remove(s3.find("/verified-")[0].Key)
	s3.change(s3.find("/snapshot-")[0].Key, flipBit)
	s3.fault.Store(refusesSnapshot)
	server, client = run()
	wait.Eventually(t, "the damage to be reported", func() bool { return metric(t, server, "muster_backup_damaged") == 1 })
	if verified() {
		t.Error("a damaged archive is marked as verified")
	}
	s3.fault.Store(healthy)
	wait.Eventually(t, "the repair", func() bool { return verified() && metric(t, server, "muster_backup_damaged") == 0 })
	if again, _ := restored(t, store, time.Time{}, key); contents(t, again) != contents(t, client) {
		t.Error("the repaired archive has another state")
	}
}

func metric(t *testing.T, server *kvserver.Server, name string) float64 {
	t.Helper()
	answer, err := http.Get("http://" + server.ClientAddrs()[0].String() + "/metrics")
	check(t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	check(t, err)
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			n, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
			check(t, err)
			return n
		}
	}
	t.Fatalf("there is no metric %s", name)
	return 0
}

// A member that continues alone lacks entries that are in the archive, and writes others with the
// same numbers.
func TestForcedClusterBeginsABranch(t *testing.T) {
	t.Parallel()
	place := archive.Place{URL: t.TempDir()}
	store, err := place.Open()
	check(t, err)
	archived := func(c *kvserver.Config) {
		c.Archive = kvserver.Archive{Place: place, Every: 20 * time.Millisecond, Keep: time.Hour}
	}
	var dirs []string
	for i := range 3 {
		dirs = append(dirs, filepath.Join(t.TempDir(), fmt.Sprint(i)))
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
	defer cancel()
	put := func(client *clientv3.Client, value string, keys int) {
		t.Helper()
		for i := range keys {
			_, err := client.Put(ctx, fmt.Sprint("k", i), value)
			check(t, err)
		}
	}
	servers, client := start(t, archived, dirs...)
	put(client, "first", 10)
	awaitArchived(t, store, servers)
	last := slices.IndexFunc(servers, func(s *kvserver.Server) bool { return s != leader(t, servers) })
	check(t, servers[last].Close())
	rest := slices.Delete(slices.Clone(servers), last, last+1)
	put(client, "lost", 100)
	before := contents(t, client)
	awaitArchived(t, store, rest)
	lost := time.Now()
	for _, server := range rest {
		check(t, server.Close())
	}

	forced, client := start(t, func(c *kvserver.Config) {
		archived(c)
		c.Name, c.ForceNewCluster = fmt.Sprint("m", last), true
		c.InitialCluster = c.Name + "=" + c.InitialAdvertisePeerURLs[0]
	}, dirs[last])
	put(client, "after", 5)
	want, index := contents(t, client), uint64(0)
	wait.Eventually(t, "the new branch", func() bool {
		spans, err := archive.History(ctx, store)
		check(t, err)
		index, _ = forced[0].Replica().Machine().Applied()
		return len(spans) == 2 && spans[1].Index >= index
	})
	check(t, forced[0].Close())
	for at, want := range map[time.Time]string{{}: want, lost: before} {
		client, _ := restored(t, store, at)
		if got := contents(t, client); got != want {
			t.Errorf("at %v:\n%s\nwant\n%s", at, got, want)
		}
	}
}

// A member that was killed during a write has left its temporary file.
func TestAbandonedFilesAreRemoved(t *testing.T) {
	t.Parallel()
	const snapshot = "a1/snapshot-00000000000000000007-2-1.db.zst"
	files := []struct {
		name  string
		age   time.Duration
		stays bool
	}{
		{snapshot + ".123.part", 2 * time.Hour, false},
		{snapshot + ".age.part", 2 * time.Hour, false}, // of an older version
		{"a1/verified-1.123.part", 2 * time.Hour, false},
		{snapshot + ".456.part", time.Minute, true}, // a former leader can still be writing it
		{"a1/notes.123.part", 2 * time.Hour, true},
		{"a1/verified-1", 2 * time.Hour, true},
	}
	place := archive.Place{URL: t.TempDir()}
	check(t, os.Mkdir(filepath.Join(place.URL, "a1"), 0o700))
	for _, f := range files {
		path, written := filepath.Join(place.URL, f.name), time.Now().Add(-f.age)
		check(t, os.WriteFile(path, nil, 0o600))
		check(t, os.Chtimes(path, written, written))
	}
	store, err := place.Open()
	check(t, err)
	servers, _ := start(t, func(c *kvserver.Config) {
		c.Archive = kvserver.Archive{Place: place, Every: 20 * time.Millisecond, Keep: time.Hour}
	}, filepath.Join(t.TempDir(), "member"))
	awaitArchived(t, store, servers)
	for _, f := range files {
		if _, err := os.Stat(filepath.Join(place.URL, f.name)); (err == nil) != f.stays {
			t.Errorf("%s: %v; want it to stay: %t", f.name, err, f.stays)
		}
	}
}

func TestFollowerReportsADirectoryThatTheLeaderDoesNotWrite(t *testing.T) {
	t.Parallel()
	const unseen = "muster_backup_unseen_timestamp_seconds"
	link := filepath.Join(t.TempDir(), "link")
	shared, own := t.TempDir(), t.TempDir()
	check(t, os.Symlink(own, link))
	places := []string{shared, shared, link}
	servers, client := start(t, func(c *kvserver.Config) {
		c.Archive = kvserver.Archive{Place: archive.Place{URL: places[0]}, Every: 20 * time.Millisecond, Keep: time.Hour}
		places = places[1:]
	}, t.TempDir(), t.TempDir(), t.TempDir())
	reports := func() bool {
		return slices.ContainsFunc(servers, func(s *kvserver.Server) bool { return metric(t, s, unseen) > 0 })
	}
	_, err := client.Put(t.Context(), "key", "value")
	check(t, err)
	wait.Eventually(t, "a follower that misses the write", reports)
	check(t, os.Symlink(shared, link+".next"))
	check(t, os.Rename(link+".next", link))
	wait.Eventually(t, "the end of the report", func() bool { return !reports() })
}
