package mvcc

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// writeMixed gives keys versions of both sizes, with leases and deletions.
func writeMixed(t *testing.T, g generator, s *Store, transactions int) {
	t.Helper()
	w := s.NewWriter()
	for range transactions {
		key := fmt.Appendf(nil, "k\x00%d", g.IntN(300))
		if g.IntN(8) == 0 {
			_, err := w.Delete(t.Context(), key, nil, nil)
			must(t, err)
		} else {
			must(t, w.Put(key, make([]byte, g.IntN(3*blobValue)), g.Int64N(3)))
		}
		w.EndTxn()
	}
	must(t, s.Commit(w))
}

// checkKeysOnly compares each form of a list of keys with the list that has the values.
func checkKeysOnly(t *testing.T, g generator, s *Store) {
	t.Helper()
	head := s.Head()
	for _, rev := range []int64{0, head.Current - g.Int64N(head.Current-max(head.Compacted, 1)+1)} {
		r := &pb.RangeRequest{Key: []byte("k"), RangeEnd: noUpperEnd, Revision: rev}
		want, err := s.Range(t.Context(), r)
		must(t, err)
		for _, kv := range want.Kvs {
			kv.Value = nil
		}
		r.KeysOnly = true
		decoded, err1 := s.Range(t.Context(), r)
		encoded, err2 := receivedRange(t.Context(), s, r)
		chunk, err3 := s.Chunk(t.Context(), r, 1<<30)
		must(t, errors.Join(err1, err2, err3))
		for _, got := range []*pb.RangeResponse{decoded, encoded, {Header: want.Header, Count: want.Count, Kvs: chunk.KeyValues}} {
			if !proto.Equal(got, want) {
				t.Fatalf("at revision %d: got %v\nwant %v", rev, got, want)
			}
		}
	}
}

// mismatches counts the large versions without numbers, and the numbers without a version.
func mismatches(t *testing.T, s *Store) int {
	t.Helper()
	it, err := s.db.NewIter(nil)
	must(t, err)
	single := map[string]bool{}
	for it.First(); it.Valid(); it.Next() {
		kind, name := it.Key()[0], string(it.Key()[1:])
		switch {
		case kind == numbersPrefix && single[name]:
			delete(single, name)
		case kind == numbersPrefix, kind == versionPrefix && (version{it: it}).size() >= blobValue:
			single[name] = true
		}
	}
	must(t, it.Close())
	return len(single)
}

// asEarlierRelease undoes what some work does to the numbers, as if a release without them had done it.
func asEarlierRelease(t *testing.T, s *Store, work func()) {
	t.Helper()
	before := s.db.NewSnapshot()
	work()
	it, err := before.NewIter(nil)
	must(t, errors.Join(err, s.db.DeleteRange([]byte{numbersPrefix}, []byte{numbersPrefix + 1}, pebble.NoSync)))
	for it.First(); it.Valid(); it.Next() {
		if it.Key()[0] == numbersPrefix || string(it.Key()) == string(metaKey(metaNumbered)) {
			must(t, s.db.Set(it.Key(), it.Value(), pebble.NoSync))
		}
	}
	must(t, errors.Join(it.Close(), before.Close()))
}

func TestNumbersFollowTheVersions(t *testing.T) {
	g, fs := newGenerator(t), vfs.NewMem()
	s := openStore(t, fs)
	defer func() { closeStore(t, s) }()
	work := func() {
		writeMixed(t, g, s, 1500)
		change(t, s, fmt.Sprint("compact ", s.Head().Current-1000))
		purge(t, s, 100)
	}
	work()
	s = reopen(t, s, fs)
	for _, store := range []*Store{s, copyOf(t, s)} {
		checkKeysOnly(t, g, store)
		if n := mismatches(t, store); n != 0 || len(store.numbering) != 0 {
			t.Fatalf("%d mismatches, and the numbering is at %q", n, store.numbering)
		}
	}

	asEarlierRelease(t, s, work)
	steps := 0
	for done := false; !done; steps++ {
		s = reopen(t, s, fs)
		checkKeysOnly(t, g, s)
		writeMixed(t, g, s, 10)
		var err error
		done, err = s.NumberStep(t.Context())
		must(t, err)
	}
	s = reopen(t, s, fs)
	if n := mismatches(t, s); n != 0 || steps < 2 || len(s.numbering) != 0 {
		t.Errorf("%d mismatches after %d steps, and the numbering is at %q", n, steps, s.numbering)
	}
	must(t, verifyAll(t.Context(), s))
}

// A compaction just after an upgrade deletes numbers that were never written.
func TestMissingNumbersAmongDeletions(t *testing.T) {
	const keys = 1000
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	asEarlierRelease(t, s, func() {
		w := s.NewWriter()
		for i := range 2 * keys {
			must(t, w.Put(fmt.Appendf(nil, "k%04d", i%keys), make([]byte, blobValue), 0))
			w.EndTxn()
		}
		must(t, s.Commit(w))
	})
	must(t, s.Flush())
	change(t, s, fmt.Sprint("compact ", s.Head().Current))
	purge(t, s, 100)
	change(t, s, "put z "+strings.Repeat("v", blobValue))
	records := recordReader{ctx: t.Context(), reader: s.db, keysOnly: true}
	err := s.view(s.db, s.Head()).scan(t.Context(), []byte("k"), noUpperEnd, s.Head().Current, func(found version) (bool, error) {
		_, err := records.of(found)
		return true, err
	})
	steps := records.numbers.Stats().ForwardStepCount[pebble.InternalIterCall]
	if must(t, records.close(err)); steps > 10*keys {
		t.Errorf("a list of %d keys has taken %d steps", keys, steps)
	}
}

// countedBlobs counts the blob files that are opened.
type countedBlobs struct {
	vfs.FS
	opened *int
}

func (fs countedBlobs) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if strings.HasSuffix(name, ".blob") {
		*fs.opened++
	}
	return fs.FS.Open(name, opts...)
}

func TestListOfKeysOpensNoBlobFile(t *testing.T) {
	fs := countedBlobs{vfs.NewMem(), new(0)}
	s := openStore(t, fs)
	writeMixed(t, newGenerator(t), s, 100)
	s = reopen(t, s, fs)
	defer closeStore(t, s)
	for _, keysOnly := range []bool{true, false} {
		r := &pb.RangeRequest{Key: []byte("k"), RangeEnd: noUpperEnd, KeysOnly: keysOnly, Revision: 50}
		_, err1 := s.Range(t.Context(), r)
		_, err2 := s.Chunk(t.Context(), r, 1<<20)
		if must(t, errors.Join(err1, err2)); keysOnly != (*fs.opened == 0) {
			t.Errorf("keys only: %v, and %d blob files were opened", keysOnly, *fs.opened)
		}
	}
}

func TestVerificationFindsWrongNumbers(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	change(t, s, "put a "+strings.Repeat("v", blobValue))
	batch := s.db.NewBatch()
	must(t, errors.Join(putNumbers(batch, Revision{Main: 2}, Record{Key: []byte("a"), Version: 7}), batch.Commit(pebble.NoSync)))
	if err := verifyAll(context.Background(), s); !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v", err)
	}
}

// A quarter of the keys have an old version.
func TestListOfUpdatedKeysDoesNotSeek(t *testing.T) {
	const keys = 400
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	for _, step := range []int{1, 4} {
		for i := 0; i < keys; i += step {
			change(t, s, fmt.Sprintf("put k%04d %s", i, strings.Repeat("v", blobValue)))
		}
	}
	records := recordReader{ctx: t.Context(), reader: s.db, keysOnly: true}
	err := s.present().scan(t.Context(), lowestKey, noUpperEnd, s.Head().Current, func(found version) (bool, error) {
		_, err := records.of(found)
		return true, err
	})
	seeks := records.numbers.Stats().ForwardSeekCount[pebble.InterfaceCall]
	if must(t, records.close(err)); seeks > 1 {
		t.Errorf("%d seeks for the numbers of %d keys", seeks, keys)
	}
}
