package etcdsnap_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.uber.org/zap"

	"muster/kvserver/internal/backup/etcdsnap"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/mvcc"
)

func mustOpen(t *testing.T, path string) *etcdsnap.File {
	t.Helper()
	f, err := etcdsnap.Open(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func written(t *testing.T, write func(io.Writer) error) string {
	t.Helper()
	var content bytes.Buffer
	path := filepath.Join(t.TempDir(), "excerpt.db")
	if err := errors.Join(write(&content), os.WriteFile(path, content.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestSequelGivesTheLaterState(t *testing.T) {
	g, judge := newGenerator(t), startEtcd(t, t.TempDir(), nil)
	entries := &log{m: openMachine(t)}
	run := func(compactable int64) {
		for range 200 {
			g.revision = entries.m.Revision()
			if r := g.request(); r.Compaction.GetRevision() <= compactable {
				_, _ = judge.apply(r), entries.apply(t, r) // some are invalid on purpose
			}
		}
	}
	run(20)
	first, after := mustOpen(t, judge.save(t)), entries.m.Revision()
	run(0)
	for _, r := range append([]*pb.InternalRaftRequest{{Compaction: &pb.CompactionRequest{Revision: after, Physical: true}}}, finish(t)...) {
		if err := judge.apply(r); err != nil {
			t.Fatal(err)
		}
	}
	path := judge.save(t)
	later := mustOpen(t, path)
	if err := later.WriteSequel(t.Context(), after-1, io.Discard); !errors.Is(err, mvcc.ErrCompacted) {
		t.Errorf("a sequel from before the compaction: %v", err)
	}
	sequel := written(t, func(w io.Writer) error { return later.WriteSequel(t.Context(), after, w) })
	dir, m := filepath.Join(t.TempDir(), "store"), openMachine(t)
	err := first.RestoreWith(t.Context(), dir, machine.Options{}, etcdsnap.Changes{Sequel: func() (*etcdsnap.File, error) { return etcdsnap.Open(t.Context(), sequel) }})
	if err := errors.Join(err, m.Install(dir)); err != nil {
		t.Fatal(err)
	}
	revisions := []int64{0, after, after + 1, m.Revision()}
	sameLines(t, "a snapshot with a sequel", describeMachine(t, m, revisions), describeMachine(t, restore(t, path), revisions))
}

func TestDescribe(t *testing.T) {
	entries := &log{m: openMachine(t)}
	large := string(make([]byte, 600<<10))
	for _, kv := range [][2]string{
		{"rewritten", "k8s:enc:aescbc:v1:gone:x"}, {"rewritten", "plain"},
		{"a", "k8s:enc:aescbc:v1:one:" + large}, {"b", "k8s:enc:aescbc:v1:one:" + large}, {"c", "k8s:enc:aescbc:v1:two:x"},
	} {
		if err := entries.apply(t, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(kv[0]), Value: []byte(kv[1])}}); err != nil {
			t.Fatal(err)
		}
	}
	path := export(t, entries.m)
	excerpt := written(t, func(w io.Writer) error {
		want, err1 := snapshot.NewV3(zap.NewNop()).Status(path)
		got, err2 := mustOpen(t, path).Describe(t.Context(), w)
		if got.Revision != want.Revision || got.Keys != want.TotalKey || got.Hash != fmt.Sprintf("%x", want.Hash) || got.StorageVersion != want.Version {
			t.Errorf("got %+v, and etcdutl says %+v", got, want)
		}
		return errors.Join(err1, err2)
	})
	all, err := restore(t, excerpt).Range(t.Context(), &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, KeysOnly: true})
	if err != nil || len(all.Kvs) != 2 || string(all.Kvs[0].Key)+string(all.Kvs[1].Key) != "ac" {
		t.Errorf("the excerpt has %v, %v", all, err)
	}
}
