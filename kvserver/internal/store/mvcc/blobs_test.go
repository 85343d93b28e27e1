package mvcc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/disk"
	"muster/kvserver/test/support/tier"
)

// TestBlobsKeepTheirValues rewrites and deletes large values while Pebble merges tables and rewrites
// blob files. The store is opened again, copied, and merged with the options of earlier releases.
func TestBlobsKeepTheirValues(t *testing.T) {
	tier.Slow(t)
	g, fs := newGenerator(t), vfs.NewMem()
	open := func() *Store { // with OnFatal, so that blob files are verified before a rewrite
		s, err := Open(testDir, Options{FS: fs, CacheBytes: 8 << 20, MemTableBytes: 1 << 20, OnFatal: func(err error) { panic(err) }})
		must(t, err)
		return s
	}
	s, want := open(), map[string]string{}
	defer func() { closeStore(t, s) }()
	rewrites := int64(0)
	for round := range *judgeOps / 100 {
		for range 20 {
			changeLargeValues(t, g, s, want)
		}
		change(t, s, fmt.Sprint("compact ", s.Head().Current-g.Int64N(10)))
		purgeAll(t, s)
		if round%4 == 1 {
			must(t, s.Reclaim(t.Context()))
			rewrites += s.db.Metrics().Compact.BlobFileRewriteCount
		}
		must(t, s.Flush())
		if round%3 == 2 {
			must(t, s.Checkpoint("copy"))
			closeStore(t, s)
			must(t, errors.Join(fs.RemoveAll(testDir), fs.Rename("copy", testDir)))
			if round%9 == 5 {
				mergeAsEarlierRelease(t, fs)
			}
			s = open()
		}
		got := map[string]string{}
		must(t, s.present().Visit(t.Context(), lowestKey, noUpperEnd, func(r Record) (bool, error) {
			got[string(r.Key)] = string(r.Value)
			return true, nil
		}))
		if !maps.Equal(got, want) {
			t.Fatalf("round %d: the %d values differ from the %d that were written", round, len(got), len(want))
		}
	}
	if rewrites == 0 {
		t.Error("no blob file was rewritten")
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func changeLargeValues(t *testing.T, g generator, s *Store, values map[string]string) {
	t.Helper()
	w := s.NewWriter()
	for range 20 {
		key := fmt.Sprint("key-", g.IntN(1+g.IntN(2000))) // some keys are rarely written
		if g.IntN(10) == 0 {
			_, err := w.Delete(t.Context(), []byte(key), nil, nil)
			must(t, err)
			delete(values, key)
		} else {
			values[key] = strings.Repeat(fmt.Sprintf("%016x", g.Uint64()), 120+g.IntN(1+g.IntN(300)))
			must(t, w.Put([]byte(key), []byte(values[key]), 0))
		}
		w.EndTxn()
	}
	must(t, s.Commit(w))
}

func mergeAsEarlierRelease(t *testing.T, fs vfs.FS) {
	t.Helper()
	db, err := pebble.Open(testDir, &pebble.Options{
		FS: fs, Comparer: newComparer(), DisableWAL: true, FormatMajorVersion: pebble.FormatTableFormatV6, Logger: newPebbleLogger(nil, nil),
	})
	must(t, err)
	must(t, errors.Join(db.Compact(t.Context(), []byte{0}, []byte{0xff}, true), db.Close()))
}

// TestReclaimFreesBlobFiles deletes every third value. Each file is still needed afterwards.
func TestReclaimFreesBlobFiles(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	const keys = 1000
	fillWith(t, s, "k", keys, 2*blobValue)
	for i := 0; i < keys; i += 3 {
		change(t, s, fmt.Sprintf("del k%05d", i))
	}
	change(t, s, "put last v")
	change(t, s, fmt.Sprint("compact ", s.Head().Current))
	purgeAll(t, s)
	for range 2 {
		must(t, s.Reclaim(t.Context()))
		if s.DiskUsage() > s.InUse()*11/10 {
			t.Errorf("the files take %d bytes, and %d are in use", s.DiskUsage(), s.InUse())
		}
	}
}

// TestLargeValuesAreNotRead counts the reads of blob files.
func TestLargeValuesAreNotRead(t *testing.T) {
	const keys = 320
	for name, test := range map[string]struct {
		do          func(*Store) error
		least, most int64
	}{
		"a list": {least: keys / 2, most: 2 * keys, do: func(s *Store) error {
			_, err := s.Range(t.Context(), &pb.RangeRequest{Key: lowestKey, RangeEnd: noUpperEnd})
			return err
		}},
		"a count": {do: func(s *Store) error {
			_, err := s.Range(t.Context(), &pb.RangeRequest{Key: lowestKey, RangeEnd: noUpperEnd, CountOnly: true})
			return err
		}},
		"the sizes of the keys": {least: 1, most: 10, do: func(s *Store) error {
			return s.usage(t.Context(), 5*blobValue, func(Head) {}, func(u KeyUsage) error {
				if read := string(u.Key) < "k00002"; u.LiveBytes != 6+2*blobValue || (u.Version == 1) != read {
					t.Errorf("%s has %d bytes in version %d", u.Key, u.LiveBytes, u.Version)
				}
				return nil
			})
		}},
		"a comparison and a watched put": {do: func(s *Store) error {
			w := s.NewWriter()
			w.RecordLazily()
			err := w.View().VisitNumbers(t.Context(), []byte("k00007"), nil, func(r Record) (bool, error) {
				if r.ModRevision != 2 {
					t.Errorf("the key has the revision %d", r.ModRevision)
				}
				return true, nil
			})
			return errors.Join(err, w.Put([]byte("k00007"), nil, 0), w.Discard())
		}},
		"the hash of a compaction": {least: 0, most: 10, do: func(s *Store) error {
			change(t, s, fmt.Sprint("compact ", s.Head().Current))
			_, err := s.CompactionHashes(t.Context())
			return err
		}},
	} {
		var reads atomic.Int64
		s := openStore(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, ".blob") {
				reads.Add(1)
			}
			return nil
		})))
		for i := range keys {
			change(t, s, fmt.Sprintf("put k%05d %s", (i+7)%keys, strings.Repeat("v", 2*blobValue)))
		}
		must(t, s.Flush())
		must(t, test.do(s))
		if n := reads.Load(); n < test.least || n > test.most {
			t.Errorf("%s: %d reads of blob files, want %d to %d", name, n, test.least, test.most)
		}
		closeStore(t, s)
	}
}

// TestMisplacedValueIsDamage gives a version the value of another one, as a wrong reference would.
func TestMisplacedValueIsDamage(t *testing.T) {
	var stopped error
	s, err := Open(testDir, Options{FS: vfs.NewMem(), OnFatal: func(err error) { stopped = err }})
	must(t, err)
	defer closeStore(t, s)
	change(t, s, "put k v", "put other v")
	misplaced := Record{Key: []byte("other"), Value: bytes.Repeat([]byte("v"), blobValue), ModRevision: 3}
	must(t, s.db.Set(appendSuffix(appendPrefix(nil, []byte("k")), Revision{Main: 2}), misplaced.append(nil), pebble.NoSync))
	if _, err := s.Range(t.Context(), &pb.RangeRequest{Key: []byte("k")}); !errors.Is(err, disk.ErrDamaged) || !errors.Is(stopped, disk.ErrDamaged) {
		t.Errorf("the read returns %v, and the member stops with %v", err, stopped)
	}
}

// TestRewriteFindsADamagedBlobFile damages a value that no client reads.
func TestRewriteFindsADamagedBlobFile(t *testing.T) {
	fs, stopped := vfs.NewMem(), make(chan error, 1)
	s := openStore(t, fs)
	fillWith(t, s, "k", 100, 2*blobValue)
	must(t, s.Flush())
	change(t, s, "del k00000 k00060", "put last v", "compact 4")
	purgeAll(t, s)
	must(t, s.Flush())
	closeStore(t, s)
	for name, content := range contentsOf(t, fs) {
		if strings.HasSuffix(name, ".blob") {
			content[len(content)*3/4] ^= 1
			must(t, disk.WriteStream(fs, fs.PathJoin(testDir, name), bytes.NewReader(content)))
		}
	}
	s, err := Open(testDir, Options{FS: fs, OnFatal: func(err error) { stopped <- err }})
	must(t, err)
	ctx, stop := context.WithCancel(t.Context())
	reclaimed := make(chan error)
	go func() { reclaimed <- s.Reclaim(ctx) }()
	if err := <-stopped; !errors.Is(err, disk.ErrDamaged) || !strings.Contains(err.Error(), ".blob") {
		t.Errorf("the member stops with %v", err)
	}
	stop()
	if reclaim, closing := <-reclaimed, s.Close(); reclaim == nil || !errors.Is(closing, ErrDamaged) {
		t.Errorf("Reclaim returns %v, and Close %v", reclaim, closing)
	}
}

// TestUpgradeOfPebblesFormatSurvivesACrash opens a store of an earlier release, and stops after each
// change of a file.
func TestUpgradeOfPebblesFormatSurvivesACrash(t *testing.T) {
	fs := vfs.NewCrashableMem()
	earlier := pebbleOptions(Options{FS: fs}, nil, newFiles(testDir, Options{FS: fs}))
	earlier.FormatMajorVersion, earlier.Experimental.ValueSeparationPolicy = pebble.FormatTableFormatV6, nil
	db, err := pebble.Open(testDir, earlier)
	must(t, err)
	record := Record{Key: []byte("k"), Value: bytes.Repeat([]byte("v"), blobValue), CreateRevision: 2, ModRevision: 2, Version: 1}
	batch := db.NewBatch()
	_, err = putVersion(batch, Revision{Main: 2}, kindCreate, record, record.size())
	must(t, errors.Join(err, putFormat(batch, formatVersion), batch.Set(metaKey(metaHead), Head{2, noRevision}.encode(), nil)))
	must(t, errors.Join(batch.Commit(pebble.NoSync), db.Flush(), db.Close(), disk.SyncDir(fs, "")))

	var mu sync.Mutex
	var crashed []vfs.FS
	closeStore(t, openStore(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			mu.Lock()
			defer mu.Unlock()
			crashed = append(crashed, fs.CrashClone(vfs.CrashCloneCfg{}), fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 2))}))
		}
		return nil
	}))))
	if len(crashed) < 20 {
		t.Fatalf("only %d crashes", len(crashed))
	}
	for i, fs := range crashed {
		s := openStore(t, fs)
		got, err := s.Range(t.Context(), &pb.RangeRequest{Key: record.Key})
		if err != nil || len(got.Kvs) != 1 || !bytes.Equal(got.Kvs[0].Value, record.Value) || s.db.FormatMajorVersion() != pebble.FormatValueSeparation {
			t.Errorf("after crash %d: %v, Pebble's format %v", i, err, s.db.FormatMajorVersion())
		}
		closeStore(t, s)
	}
}

func TestLargeStoreMayHaveMoreBlobFiles(t *testing.T) {
	fs := vfs.NewMem()
	s := openStore(t, fs)
	defer func() { closeStore(t, s) }()
	depth := func() int { return s.files.blobs.policy().MaxBlobReferenceDepth }
	change(t, s, "put a 1")
	small, w := depth(), s.NewWriter()
	w.Charge(30 << 30)
	must(t, errors.Join(s.Commit(w), s.Flush()))
	grown := depth()
	closeStore(t, s)
	s = openStore(t, fs)
	const flushes = 30 << 30 / (4 << 20)
	if small != blobDepth || grown < flushes || depth() != grown {
		t.Errorf("a table may refer to %d files, at 30 GiB to %d, and after a restart to %d", small, grown, depth())
	}
}
