package formats

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/snapshot"
	"go.uber.org/zap"

	"muster/kvserver/test/support/loopback"
)

var (
	musterd = flag.String("musterd", "", "the musterd that TestWrite has write a folder of testdata")
	format  = flag.String("format", "", "the name of that folder")
)

// TestWrite leaves a data directory, a snapshot and a continuous backup for later
// versions; see the package's comment.
func TestWrite(t *testing.T) {
	if *musterd == "" || *format == "" {
		t.Skip("it writes testdata, and only when -musterd and -format are given")
	}
	data, backup := filepath.Join(t.TempDir(), "data"), t.TempDir()
	url, peer := "http://"+loopback.Address(t), "http://"+loopback.Address(t)
	var log strings.Builder
	process := exec.Command(*musterd, "--name", "a", "--data-dir", data, "--initial-cluster", "a="+peer, "--snapshot-count", "100",
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--listen-client-urls", url, "--advertise-client-urls", url,
		"--bcrypt-cost", "4", "--enable-v2", "--backup-to", backup, "--backup-every", "200ms")
	process.Stdout, process.Stderr = &log, &log
	check(t, process.Start())
	defer func() {
		if process.ProcessState == nil {
			_ = process.Process.Kill()
			_ = process.Wait()
		}
		if t.Failed() {
			t.Log(&log)
		}
	}()

	client := connect(t, url, "")
	_, err := client.Put(bounded(t), "first", "before the snapshot of the continuous backup")
	check(t, err)
	awaitBackup(t, backup, 1) // so that the rest is in its log
	fill(t, client, url)
	status, err := connect(t, url, "root").Status(bounded(t), url)
	check(t, err)
	awaitBackup(t, backup, status.RaftIndex)
	folder := filepath.Join("testdata", *format)
	check(t, os.MkdirAll(folder, 0o755))
	check(t, os.WriteFile(filepath.Join(folder, "contents.txt"), []byte(strings.Join(contents(t, url), "\n")+"\n"), 0o644))
	saved := t.TempDir()
	_, err = snapshot.SaveWithVersion(bounded(t), zap.NewNop(), clientv3.Config{Endpoints: []string{url}, Username: "root", Password: password}, filepath.Join(saved, "snapshot.db"))
	check(t, err)
	pack(t, saved, filepath.Join(folder, "snapshot.tar.zst"))
	// Killed, so that a part of the data is in the log only.
	check(t, process.Process.Kill())
	_ = process.Wait()
	pack(t, data, filepath.Join(folder, "data.tar.zst"))
	pack(t, backup, filepath.Join(folder, "backup.tar.zst"))
}

// awaitBackup waits until a continuous backup has an entry of the raft log.
func awaitBackup(t *testing.T, place string, index uint64) {
	t.Helper()
	for ctx := bounded(t); ; {
		var spans []struct{ Index uint64 }
		output, err := exec.Command(*musterd, "archive", "list", place).CombinedOutput()
		if err == nil && json.Unmarshal(output, &spans) == nil && len(spans) > 0 && spans[0].Index >= index {
			return
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("the backup does not reach index %d: %s", index, output)
		}
	}
}

// fill makes data of every kind. The last change is of one key.
func fill(t *testing.T, client *clientv3.Client, url string) {
	t.Helper()
	ctx := bounded(t)
	put := func(key, value string, options ...clientv3.OpOption) int64 {
		response, err := client.Put(ctx, key, value, options...)
		check(t, err)
		return response.Header.Revision
	}
	remove := func(key string, options ...clientv3.OpOption) {
		_, err := client.Delete(ctx, key, options...)
		check(t, err)
	}
	for i := range 80 { // more than one segment of the log
		put("large", strings.Repeat(fmt.Sprintf("%09d\n", i), 100_000))
	}
	const long = 1_000_000_000 // seconds
	for id := range 3 {
		_, err := pb.NewLeaseClient(client.ActiveConnection()).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: int64(id + 1), TTL: long})
		check(t, err)
	}
	for i := range 120 {
		put(fmt.Sprintf("k%02d", i%30), fmt.Sprint("value ", i), clientv3.WithLease(clientv3.LeaseID(i%4)))
	}
	remove("k1", clientv3.WithPrefix())
	compacted := put("k15", "after it was deleted")
	remove("k2", clientv3.WithPrefix())
	_, err := client.Compact(ctx, compacted+1, clientv3.WithCompactPhysical())
	check(t, err)
	put("k20", "after the compaction")
	remove("k0", clientv3.WithPrefix())
	_, err = client.Txn(ctx).If(clientv3.Compare(clientv3.Version("k15"), "=", 1)).
		Then(clientv3.OpPut("a", ""), clientv3.OpPut("\x00\xff\x00", "\x00"), clientv3.OpDelete("k15"), clientv3.OpPut("leased", "x", clientv3.WithLease(2))).Commit()
	check(t, err)
	_, err = client.Revoke(ctx, 3)
	check(t, err)

	for _, request := range []string{
		"PUT keys/a value=1", "PUT keys/a value=2", "POST keys/queue value=first", "PUT keys/dir/_hidden value=x",
		fmt.Sprintf("PUT keys/dir/b value=3&ttl=%d", long), "PUT keys/gone value=4", "DELETE keys/gone ", "PUT keys/empty dir=true",
		`PUT auth/users/root {"user":"root","password":"x"}`, `PUT auth/roles/reader {"role":"reader","permissions":{"kv":{"read":["/a"]}}}`,
	} {
		method, rest, _ := strings.Cut(request, " ")
		path, form, _ := strings.Cut(rest, " ")
		version2(t, method, url, path, form)
	}

	_, err = client.UserAdd(ctx, "root", password)
	check(t, err)
	_, err = client.UserAdd(ctx, "reader", "another password")
	check(t, err)
	_, err = client.RoleAdd(ctx, "reader")
	check(t, err)
	_, err = client.RoleGrantPermission(ctx, "reader", "k", "l", clientv3.PermissionType(clientv3.PermRead))
	check(t, err)
	for _, user := range []string{"root", "reader"} {
		_, err = client.UserGrantRole(ctx, user, user)
		check(t, err)
	}
	put("last", "x")
	_, err = client.AuthEnable(ctx)
	check(t, err)
}
