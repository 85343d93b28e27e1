package faults

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coreos/go-semver/semver"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/report"
	"muster/kvserver/test/support/processes"
	"muster/kvserver/test/support/wait"
)

// The last release, from which members are upgraded and to which they go back.
const lastVersion, lastCommit = "0.11.0", "6a657f5514182d9b7127f1f2a97c8f40cd17bcd1"

// TestNoReleaseIsLeftOut fails after the version was raised, until all places know the last release.
func TestNoReleaseIsLeftOut(t *testing.T) {
	mustHave := func(file, text string) {
		if content, err := os.ReadFile(filepath.Join("../../..", file)); err != nil {
			t.Error(err)
		} else if !strings.Contains(string(content), text) {
			t.Errorf("%s lacks %q", file, text)
		}
	}
	if semver.New(report.Release()).Minor > semver.New(lastVersion).Minor+1 {
		t.Errorf("TestRollingUpgrade lacks a release between %s and %s", lastVersion, report.Release())
	}
	mustHave("CHANGELOG.md", fmt.Sprintf("| %s | %.7s |", lastVersion, lastCommit))
	mustHave(".ci/tools.mk", "RELEASED := "+lastCommit)
	if _, err := os.Stat(filepath.Join("../formats/testdata", lastCommit[:7])); err != nil {
		t.Error(err)
	}
}

// TestRollingUpgrade replaces the released musterd by the present one, member by
// member, and goes back in the same way. Clients write and watch all the time.
func TestRollingUpgrade(t *testing.T) {
	old, present := processes.Released(t, lastCommit), processes.Musterd(t, plantTags...)
	place := t.TempDir()
	c := startClusterWith(t, old, 3, 500*time.Millisecond, "--backup-to", place, "--backup-every", "200ms")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	watchers := watchAll(ctx, c)
	l := startLoad(c, theSeed(t))
	round := 0
	for _, binary := range []string{present, old} {
		c.Binary = binary
		for _, m := range c.Members {
			l.next(round)
			variety(t, c, round, watchers)
			round++
			c.Signal(m, syscall.SIGTERM)
			<-m.Exited
			c.Start(m)
			c.awaitRead(m)
			c.MustRun()
		}
		backupHasEverything(t, c, place, binary)
	}
	l.next(round)
	verify(t, c, l.stop())

	var reference *pb.HashKVResponse
	for _, m := range c.Members {
		hash, err := pb.NewMaintenanceClient(c.dialOnce(m)).HashKV(ctx, &pb.HashKVRequest{Revision: reference.GetHashRevision()})
		if err != nil {
			t.Fatal(err)
		}
		if reference == nil {
			reference = hash
		}
		if hash.Hash != reference.Hash || hash.CompactRevision != reference.CompactRevision {
			t.Errorf("%s and %s differ: %v, %v", c.Members[0].Name, m.Name, reference, hash)
		}
	}
	for _, w := range watchers {
		wait.NoError(t, "a watcher has seen everything", func() error { return w.complete(reference.GetHashRevision()) })
	}
	for _, w := range watchers[1:] {
		if err := sameEvents(watchers[0], w); err != nil {
			t.Error(err)
		}
	}
	backupHasEverything(t, c, place, old)
	backupHasEverything(t, c, place, present)
}

// backupHasEverything restores the newest state of the continuous backup with a program, and compares
// the keys that are written only once with those of the cluster.
func backupHasEverything(t *testing.T, c *cluster, place, binary string) {
	t.Helper()
	unique := func(c *cluster, revision int64) *pb.RangeResponse {
		t.Helper()
		var keys *pb.RangeResponse
		wait.NoError(t, "the keys are read", func() (err error) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			keys, err = pb.NewKVClient(c.dialOnce(c.Members[0])).Range(ctx, &pb.RangeRequest{Key: []byte("unique/"), RangeEnd: []byte("unique0"), Revision: revision})
			return err
		})
		return keys
	}
	want := unique(c, 0)
	file := filepath.Join(t.TempDir(), "newest.db")
	wait.NoError(t, "the backup has the present revision", func() error {
		var state struct{ Revision int64 }
		output, err := exec.Command(binary, "archive", "save", place, file).CombinedOutput()
		if err != nil || json.Unmarshal(output, &state) != nil || state.Revision < want.Header.Revision {
			return fmt.Errorf("revision %d is needed: %v %s", want.Header.Revision, err, output)
		}
		return nil
	})
	restored := startClusterWith(t, binary, 1, c.electionTimeout, "--restore-snapshot", file)
	got := unique(restored, want.Header.Revision)
	restored.Kill(restored.Members[0])
	if len(want.Kvs) == 0 || !slices.EqualFunc(got.Kvs, want.Kvs, func(a, b *mvccpb.KeyValue) bool { return proto.Equal(a, b) }) {
		t.Errorf("at revision %d the %d keys of the backup differ from the %d of the cluster", want.Header.Revision, len(got.Kvs), len(want.Kvs))
	}
}

// variety makes the kinds of requests that the clients do not, through every
// member.
func variety(t *testing.T, c *cluster, round int, watchers []*watcher) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	key := func(i int) []byte { return fmt.Appendf(nil, "variety/%d/%d", round, i) }
	put := func(i int, lease int64) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key(i), Lease: lease}}}
	}
	compacted := watchers[0].seen()
	for _, w := range watchers {
		compacted = min(compacted, w.seen())
	}
	for i, m := range c.Members {
		kv, leases := pb.NewKVClient(c.dialOnce(m)), pb.NewLeaseClient(c.dialOnce(m))
		id := int64(10*round + i + 1)
		wait.NoError(t, "every kind of request through "+m.Name, func() error {
			_, _ = leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: id}) // of an earlier try
			if _, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: 600}); err != nil {
				return err
			}
			if _, err := kv.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{put(1, id), put(2, 0), put(3, 0)}}); err != nil {
				return err
			}
			if _, err := kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: key(2), RangeEnd: key(9)}); err != nil {
				return err
			}
			_, err := leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: id})
			return err
		})
	}
	// Others may have compacted meanwhile; nobody else does here.
	if _, err := pb.NewKVClient(c.dialOnce(c.Members[0])).Compact(ctx, &pb.CompactionRequest{Revision: compacted}); err != nil {
		t.Fatal(err)
	}
}
