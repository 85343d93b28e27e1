package formats

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	// patience is how long anything may take on a machine that is busy.
	patience = time.Minute
	password = "the root's password"
)

func connect(t *testing.T, url, user string) *clientv3.Client {
	t.Helper()
	config := clientv3.Config{Endpoints: []string{url}, DialTimeout: patience, Logger: zap.NewNop(), Username: user}
	if user != "" {
		config.Password = password
	}
	client, err := clientv3.New(config)
	check(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// bounded ends what takes too long.
func bounded(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// contents is everything that the member at url tells of its data, as lines.
func contents(t *testing.T, url string) []string {
	t.Helper()
	ctx, client := bounded(t), connect(t, url, "root")
	keys, err := client.Get(ctx, "\x00", clientv3.WithFromKey())
	check(t, err)
	current := keys.Header.Revision
	lines := []string{fmt.Sprintf("revision %d, %d keys", current, keys.Count)}
	for _, kv := range keys.Kvs {
		lines = append(lines, "key "+record(kv))
	}
	lines = append(lines, history(t, client, url, current)...)
	lines = append(lines, leases(t, client)...)
	lines = append(lines, users(t, client)...)
	members, err := client.MemberList(ctx)
	check(t, err)
	for _, member := range members.Members {
		lines = append(lines, fmt.Sprintf("member %s, learner %t", member.Name, member.IsLearner))
	}
	for _, path := range []string{"keys/?recursive=true&sorted=true", "auth/users", "auth/roles"} {
		lines = append(lines, "version 2: "+path+" "+version2(t, http.MethodGet, url, path, ""))
	}
	return lines
}

func record(kv *mvccpb.KeyValue) string {
	value := fmt.Sprintf("%q", kv.Value)
	if len(kv.Value) > 100 {
		value = fmt.Sprintf("%d bytes, %x", len(kv.Value), sha256.Sum256(kv.Value))
	}
	return fmt.Sprintf("%q = %s, created %d, modified %d, version %d, lease %x", kv.Key, value, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Lease)
}

// history is every change that a watcher can see, and the hash at every revision.
func history(t *testing.T, client *clientv3.Client, url string, current int64) []string {
	t.Helper()
	ctx := bounded(t)
	hash, err := client.HashKV(ctx, url, current)
	check(t, err)
	first := hash.CompactRevision
	lines := []string{fmt.Sprintf("compacted %d", first)}
	// The hash of a compaction is remembered until the member stops.
	for revision := max(first, 0) + 1; revision <= current; revision++ {
		hash, err := client.HashKV(ctx, url, revision)
		check(t, err)
		lines = append(lines, fmt.Sprintf("hash %d is %d", revision, hash.Hash))
	}
	watching, cancel := context.WithCancel(ctx)
	defer cancel()
	for response := range client.Watch(watching, "\x00", clientv3.WithFromKey(), clientv3.WithRev(max(first, 1)), clientv3.WithPrevKV()) {
		check(t, response.Err())
		for _, event := range response.Events {
			line := fmt.Sprintf("event %v %s", event.Type, record(event.Kv))
			if event.PrevKv != nil {
				line += " after " + record(event.PrevKv)
			}
			lines = append(lines, line)
			if event.Kv.ModRevision == current { // the last change is one key
				return lines
			}
		}
	}
	t.Fatal("the watch ended before the current revision")
	return nil
}

func leases(t *testing.T, client *clientv3.Client) (lines []string) {
	t.Helper()
	ctx := bounded(t)
	all, err := client.Leases(ctx)
	check(t, err)
	for _, lease := range all.Leases {
		told, err := client.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())
		check(t, err)
		lines = append(lines, fmt.Sprintf("lease %x of %d s has %q", lease.ID, told.GrantedTTL, told.Keys))
	}
	slices.Sort(lines)
	return lines
}

func users(t *testing.T, client *clientv3.Client) (lines []string) {
	t.Helper()
	ctx := bounded(t)
	status, err := client.AuthStatus(ctx)
	check(t, err)
	lines = append(lines, fmt.Sprintf("auth enabled %t, revision %d", status.Enabled, status.AuthRevision))
	named, err := client.UserList(ctx)
	check(t, err)
	for _, name := range named.Users {
		user, err := client.UserGet(ctx, name)
		check(t, err)
		lines = append(lines, fmt.Sprintf("user %s has the roles %q", name, user.Roles))
	}
	roles, err := client.RoleList(ctx)
	check(t, err)
	for _, name := range roles.Roles {
		role, err := client.RoleGet(ctx, name)
		check(t, err)
		for _, p := range role.Perm {
			lines = append(lines, fmt.Sprintf("role %s may %v %q to %q", name, p.PermType, p.Key, p.RangeEnd))
		}
	}
	return lines
}

// remaining is what differs every time that version 2 is asked.
var remaining = regexp.MustCompile(`"ttl":\d+,`)

// version2 makes a request and returns the body of the answer.
func version2(t *testing.T, method, url, path, form string) string {
	t.Helper()
	ctx := bounded(t)
	request, err := http.NewRequestWithContext(ctx, method, url+"/v2/"+path, strings.NewReader(form))
	check(t, err)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if !strings.HasPrefix(path, "keys") {
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := http.DefaultClient.Do(request)
	check(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	check(t, err)
	if response.StatusCode >= 300 {
		t.Fatalf("%s %s: %s %s", method, path, response.Status, body)
	}
	return remaining.ReplaceAllString(strings.TrimSpace(string(body)), "")
}
