package test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"muster/cmd/muster/internal/rootcmd"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/kvserver/test/support/processes"
	"muster/kvserver/test/support/wait"
	"muster/provision"
)

func mustSucceed[T any](t *testing.T) func(T, error) {
	return func(_ T, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
}

func clientOf(t *testing.T, urls ...string) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: urls, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	wait.NoError(t, "the cluster serves", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
		defer cancel()
		_, err := client.Get(ctx, "any")
		return err
	})
	return client
}

func saveSnapshot(t *testing.T, client *clientv3.Client) string {
	t.Helper()
	stream, err := client.SnapshotWithVersion(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Snapshot.Close()
	file, err := os.Create(filepath.Join(t.TempDir(), "snapshot.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	mustSucceed[int64](t)(io.Copy(file, stream.Snapshot))
	return file.Name()
}

// runTop returns what muster top prints on both streams.
func runTop(t *testing.T, code int, args ...string) string {
	t.Helper()
	var out collected
	if got := rootcmd.Run(t.Context(), append([]string{"top", "--interval", "200ms"}, args...), nil, &out, &out); got != code {
		t.Fatalf("top %q: exit code %d, want %d\n%s", args, got, code, out)
	}
	return string(out)
}

func topReport(t *testing.T, args ...string) (u provision.Usage) {
	t.Helper()
	if err := json.Unmarshal([]byte(runTop(t, errortext.ExitOK, append(args, "-o", "json")...)), &u); err != nil {
		t.Fatal(err)
	}
	return u
}

func mustContain(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in\n%s", part, text)
		}
	}
}

const (
	leaseKey   = "/registry/leases/kube-system/scheduler"
	largeKey   = "/registry/configmaps/shop/large"
	hostileKey = "/app/\x1b[31m<b>\n\xff"
)

// writeKnownContent returns keys, live bytes, old versions and old bytes by group.
func writeKnownContent(t *testing.T, client *clientv3.Client) map[string][4]int64 {
	want := map[string][4]int64{}
	do := func(op clientv3.Op) { mustSucceed[clientv3.OpResponse](t)(client.Do(t.Context(), op)) }
	put := func(key string, size int) { do(clientv3.OpPut(key, strings.Repeat("SECRET", size)[:size])) }
	expect := func(key string, live, valueSize, old, deletions int64, groups ...string) {
		size := int64(len(key)) + valueSize
		for _, g := range append(groups, "all") {
			sum := want[g]
			want[g] = [4]int64{sum[0] + live, sum[1] + live*size, sum[2] + old + deletions, sum[3] + old*size + deletions*int64(len(key))}
		}
	}
	put("/registry/secrets/bank/compacted", 50)
	do(clientv3.OpDelete("/registry/secrets/bank/compacted"))
	for range 3 {
		put(leaseKey, 300)
	}
	mustSucceed[*clientv3.CompactResponse](t)(client.Compact(t.Context(), 6, clientv3.WithCompactPhysical()))
	for range 20 {
		put(leaseKey, 300)
	}
	expect(leaseKey, 1, 300, 20, 0, "leases", "kube-system")
	for i := range 30 {
		key, namespace := fmt.Sprintf("/registry/pods/%s/web-%d", []string{"shop", "bank"}[i%2], i), []string{"shop", "bank"}[i%2]
		put(key, 1000+i)
		expect(key, 1, int64(1000+i), 0, 0, "pods", namespace)
	}
	put(largeKey, 100_000)
	put(largeKey, 100_000)
	expect(largeKey, 1, 100_000, 1, 0, "configmaps", "shop")
	put("/registry/events/shop/gone", 700)
	do(clientv3.OpDelete("/registry/events/shop/gone"))
	expect("/registry/events/shop/gone", 0, 700, 1, 1, "events", "shop")
	put("/registry/minions/again", 10)
	do(clientv3.OpDelete("/registry/minions/again"))
	put("/registry/minions/again", 10)
	expect("/registry/minions/again", 1, 10, 1, 1, "minions", "(cluster-wide)")
	put(hostileKey, 5000)
	expect(hostileKey, 1, 5000, 0, 0, "/app/")
	put("empty", 0)
	expect("empty", 1, 0, 0, 0, "(no prefix)")
	return want
}

func checkKnownContent(t *testing.T, want map[string][4]int64, args ...string) provision.Usage {
	t.Helper()
	u := topReport(t, args...)
	got := map[string][4]int64{"all": {u.Keys, u.LiveBytes, u.OldVersions, u.OldBytes}}
	for _, g := range slices.Concat(u.Resources, u.Namespaces, u.Prefixes) {
		got[g.Name] = [4]int64{g.Keys, g.LiveBytes, g.OldVersions, g.OldBytes}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("top %q (-written +counted):\n%s", args, diff)
	}
	if u.LargestConsumer.Name != "configmaps in shop" || u.LargestKeys[0].Key != largeKey || u.RewrittenKeys[0].Key != leaseKey || u.RewrittenKeys[0].Version != 23 {
		t.Errorf("top %q: %+v, %+v, %+v", args, u.LargestConsumer, u.LargestKeys, u.RewrittenKeys)
	}
	text := runTop(t, errortext.ExitOK, args...)
	mustContain(t, text, `  /app/\x1b[31m<b>\n\xff`+"\n", "█")
	if all := text + runTop(t, errortext.ExitOK, append(args, "--json")...); strings.Contains(all, "SECRET") || strings.Contains(all, "\x1b") {
		t.Errorf("a value or an escape sequence is printed:\n%q", all)
	}
	return u
}

func TestTop(t *testing.T) {
	t.Parallel()
	for name, program := range map[string]func(testing.TB) string{
		"musterd": func(t testing.TB) string { return processes.Musterd(t) },
		"etcd":    processes.Etcd,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := processes.StartCluster(t, program(t), 1, "--quota-backend-bytes=4000000", "--bcrypt-cost=4").Members[0].ClientURL
			client := clientOf(t, url)
			want := writeKnownContent(t, client)
			u := checkKnownContent(t, want, "--endpoints", url)
			if u.Quota.Bytes != 4_000_000 || u.Quota.SecondsUntilFull != nil || *u.WritesPerSecond != 0 || (len(u.Notes) == 0) != (name == "musterd") {
				t.Errorf("without writes: %+v, %q", u.Quota, u.Notes)
			}
			file := saveSnapshot(t, client)
			if saved := checkKnownContent(t, want, file); saved.Revision != u.Revision || saved.WritesPerSecond != nil || saved.Quota != nil {
				t.Errorf("the snapshot: %+v", saved)
			}
			mustContain(t, runTop(t, errortext.ExitOK, file), "note: this backup cannot tell writes per second",
				"note: a backup cannot tell the share of the quota")
			mustContain(t, runTop(t, errortext.ExitOK, file, "--prefix", "/registry/pods/", "--limit", "1"), "below /registry/pods/: 30 keys",
				"\n(1 more) ")
			topCountsWrites(t, client, url)
			topWithoutSpace(t, client, url)
			topWithAuth(t, client, url)
		})
	}
}

// topCountsWrites writes one key three times as often as another.
func topCountsWrites(t *testing.T, client *clientv3.Client, url string) {
	ctx, stop := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	defer writing.Wait()
	defer stop()
	writing.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			_, _ = client.Put(ctx, []string{"/hot/a", "/hot/a", "/hot/a", "/warm/b"}[i%4], "v")
		}
	})
	wait.NoError(t, "top counts the writes", func() error {
		u := topReport(t, "--endpoints", url)
		if len(u.BusiestKeys) != 2 || u.Quota.SecondsUntilFull == nil {
			return fmt.Errorf("%+v, %+v, %q", u.BusiestKeys, u.Quota, u.Notes)
		}
		hot, warm := u.BusiestKeys[0].WritesPerSecond, u.BusiestKeys[1].WritesPerSecond
		if u.BusiestKeys[0].Key != "/hot/a" || math.Abs(hot-3*warm)*u.WindowSeconds > 3.01 || math.Abs(hot+warm-*u.WritesPerSecond) > 0.01 {
			t.Errorf("%+v of %v in %v s", u.BusiestKeys, *u.WritesPerSecond, u.WindowSeconds)
		}
		return nil
	})
}

func topWithoutSpace(t *testing.T, client *clientv3.Client, url string) {
	wait.NoError(t, "the quota is full", func() error {
		if _, err := client.Put(t.Context(), "/registry/events/noisy/e", incompressible(400_000)); !errors.Is(err, rpctypes.ErrNoSpace) {
			return fmt.Errorf("a put returns %v", err)
		}
		return nil
	})
	if u := topReport(t, "--endpoints", url); !u.Quota.Alarm || u.LargestConsumer.Name != "events in noisy" {
		t.Errorf("with a full quota: %+v, %+v", u.Quota, u.LargestConsumer)
	}
	mustContain(t, runTop(t, errortext.ExitOK, "--endpoints", url), "alarm NOSPACE: writes are refused")
}

func topWithAuth(t *testing.T, client *clientv3.Client, url string) {
	ctx := t.Context()
	var errs []error
	note := func(_ any, err error) { errs = append(errs, err) }
	for _, name := range []string{"root", "all", "some"} {
		note(client.UserAdd(ctx, name, "password"))
		note(client.RoleAdd(ctx, name))
		note(client.UserGrantRole(ctx, name, name))
	}
	note(client.RoleGrantPermission(ctx, "all", "\x00", "\x00", clientv3.PermissionType(clientv3.PermRead)))
	note(client.RoleGrantPermission(ctx, "some", "/app/", "/app0", clientv3.PermissionType(clientv3.PermRead)))
	listsSizes := len(topReport(t, "--endpoints", url).Notes) == 0
	note(client.AuthEnable(ctx))
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	mustContain(t, runTop(t, errortext.ExitOK, "--endpoints", url, "--user", "root:password"), "/registry/events/noisy/e")
	mustContain(t, runTop(t, errortext.ExitFailed, "--endpoints", url), "user name is empty", "\nhint: authentication is enabled")
	mustContain(t, runTop(t, errortext.ExitFailed, "--endpoints", url, "--user", "some:password"), "permission denied",
		"\nhint: authentication is enabled")
	mustContain(t, runTop(t, errortext.ExitFailed, "--endpoints", url, "--user", "root:wrong"), "\nhint: correct the name or the password")
	if !listsSizes {
		return
	}
	mustContain(t, runTop(t, errortext.ExitOK, "--endpoints", url, "--user", "all:password"), "/registry/events/noisy/e")
	response, err := http.Get(url + "/usage")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); string(body) != rpctypes.ErrUserEmpty.Error()+"\n" {
		t.Errorf("without a user: %s, %q", response.Status, body)
	}
}

func incompressible(size int) string {
	value := make([]byte, size)
	_, _ = rand.Read(value)
	return string(value)
}

func TestTopOfFilesAndFailures(t *testing.T) {
	t.Parallel()
	cluster := processes.StartCluster(t, processes.Musterd(t), 2)
	url := cluster.Members[0].ClientURL
	client := clientOf(t, url)
	mustContain(t, runTop(t, errortext.ExitOK, "--endpoints", url), "0 keys with 0 B")
	want := writeKnownContent(t, client)
	whole, err := os.ReadFile(saveSnapshot(t, client))
	if err != nil {
		t.Fatal(err)
	}
	file := func(content []byte) string {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	if u := checkKnownContent(t, want, file(whole[:len(whole)-sha256.Size])); !strings.Contains(u.Notes[0], "no checksum") {
		t.Errorf("a database file: %q", u.Notes)
	}
	changed := bytes.Replace(whole, []byte("SECRET"), []byte("secret"), 1)
	for cause, content := range map[string][]byte{"checksum does not match": changed, "does not end with a checksum": whole[:9999], "damaged": whole[:8*4096], "gzip": []byte("\x1f\x8b"), "checksum": nil} {
		mustContain(t, runTop(t, errortext.ExitFailed, file(content)), cause, "\nhint: ")
	}

	cluster.Kill(cluster.Members[1])
	wait.NoError(t, "top reads a member without a leader", func() error {
		if u := topReport(t, "--endpoints", url); u.Keys != want["all"][0] || len(u.Notes) != 1 || !strings.Contains(u.Notes[0], "no leader") {
			return fmt.Errorf("%d keys, %q", u.Keys, u.Notes)
		}
		return nil
	})
	mustContain(t, runTop(t, errortext.ExitFailed, "--endpoints", cluster.Members[1].ClientURL), "connection refused",
		"\nhint: check --endpoints")
}
