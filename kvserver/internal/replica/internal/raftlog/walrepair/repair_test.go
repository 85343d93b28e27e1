package walrepair_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"

	"muster/kvserver/disk"
	"muster/kvserver/internal/replica/internal/raftlog/walrepair"
)

const segmentBytes = 16 << 10

// errUnrotated is returned instead of a list of two segments.
var errUnrotated = errors.New("the list of segments is not written")

// unrotated is a list of segments on which a full segment is never marked as
// sealed: the state after a stop between the two steps.
type unrotated struct{ types.MetaStore }

func (u unrotated) CommitState(state types.PersistentState) error {
	if len(state.Segments) > 1 {
		return errUnrotated
	}
	return u.MetaStore.CommitState(state)
}

// repairing repairs the log when its list of segments is read.
type repairing struct{ types.MetaStore }

func (r repairing) Load(dir string) (types.PersistentState, error) {
	state, err := r.MetaStore.Load(dir)
	if err != nil {
		return state, err
	}
	state, changed, err := walrepair.Repair(dir, fs.New(), state, func(walrepair.Cut) {})
	if err == nil && changed {
		err = r.CommitState(state)
	}
	return state, err
}

func open(dir string, meta types.MetaStore) (*wal.WAL, error) {
	return wal.Open(dir, wal.WithMetaStore(meta), wal.WithSegmentSize(segmentBytes))
}

func entry(index uint64) *raft.Log {
	return &raft.Log{Index: index, Term: 1, Data: bytes.Repeat([]byte{byte(index) | 1}, 700)}
}

func segmentFiles(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// fullLog returns a copy of a log whose only segment is full, and its last index.
func fullLog(t *testing.T) (dir string, last uint64) {
	t.Helper()
	from := t.TempDir()
	log, err := open(from, unrotated{&metadb.BoltMetaDB{}})
	if err != nil {
		t.Fatal(err)
	}
	for log.StoreLog(entry(last+1)) == nil { // until the segment is full
		if last++; last > 100 {
			t.Fatal("the segment is never full")
		}
	}
	dir = t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	return dir, last
}

// checkLog verifies that the log in dir ends at last, and takes and keeps more
// entries over several starts.
func checkLog(t *testing.T, dir string, last uint64) {
	t.Helper()
	for start := range 3 {
		log, err := open(dir, repairing{&metadb.BoltMetaDB{}})
		if err != nil {
			t.Fatalf("start %d: %v", start, err)
		}
		if got, err := log.LastIndex(); err != nil || got != last {
			t.Fatalf("start %d: the log ends at %d (%v), want %d", start, got, err, last)
		}
		for range 30 { // more than a segment
			last++
			if err := log.StoreLog(entry(last)); err != nil {
				t.Fatalf("start %d: %v", start, err)
			}
		}
		for index := uint64(1); index <= last; index++ {
			var got raft.Log
			if err := log.GetLog(index, &got); err != nil || !bytes.Equal(got.Data, entry(index).Data) {
				t.Fatalf("start %d: entry %d has %.5x (%v)", start, index, got.Data, err)
			}
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSealedSegmentIsRotated(t *testing.T) {
	dir, last := fullLog(t)
	checkLog(t, dir, last)
}

// The write that fills the segment is torn: at its end, or in the middle.
func TestTornSealIsRemoved(t *testing.T) {
	for _, cut := range []struct {
		name   string
		damage func(content []byte, end int)
	}{
		{"without the commit frame", func(c []byte, end int) { clear(c[end-8 : end]) }},
		{"without the last sector", func(c []byte, end int) { clear(c[(end-1)/512*512 : end]) }},
		{"without a sector in the middle", func(c []byte, end int) { clear(c[(end-1)/512*512-512 : (end-1)/512*512]) }},
	} {
		t.Run(cut.name, func(t *testing.T) {
			dir, last := fullLog(t)
			rewrite(t, dir, cut.damage)
			checkLog(t, dir, last-1)
		})
	}
}

// rewrite changes the content of the only segment, which ends at end.
func rewrite(t *testing.T, dir string, change func(content []byte, end int)) {
	t.Helper()
	file := segmentFiles(t, dir)[0]
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	change(content, (len(bytes.TrimRight(content, "\x00"))+7)/8*8)
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Fatal(err)
	}
}

// writtenFiles notes what is written.
type writtenFiles struct {
	*fs.FS
	ranges map[int64]int
}

func (f writtenFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := f.FS.OpenWriter(dir, name)
	return writtenFile{file, f.ranges}, err
}

type writtenFile struct {
	types.WritableFile
	ranges map[int64]int
}

func (f writtenFile) WriteAt(p []byte, offset int64) (int, error) {
	f.ranges[offset] = len(p)
	return f.WritableFile.WriteAt(p, offset)
}

// A sync of the last write may have failed. It must not be taken for stored
// because the next sync succeeds.
func TestLastWriteIsWrittenAgain(t *testing.T) {
	dir := t.TempDir()
	meta := &metadb.BoltMetaDB{}
	log, err := open(dir, meta)
	if err != nil {
		t.Fatal(err)
	}
	for index := uint64(1); index <= 3; index++ {
		if err := log.StoreLog(entry(index)); err != nil {
			t.Fatal(err)
		}
	}
	state, err := meta.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	files := writtenFiles{fs.New(), map[int64]int{}}
	if _, _, err := walrepair.Repair(dir, files, state, func(walrepair.Cut) {}); err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(segmentFiles(t, dir)[0])
	if err != nil {
		t.Fatal(err)
	}
	end, written := len(bytes.TrimRight(content, "\x00")), false
	for offset, length := range files.ranges {
		first := bytes.LastIndex(content, entry(3).Data)
		written = written || int(offset) <= first && int(offset)+length >= end
	}
	if !written {
		t.Errorf("the last entry was not written again: %v", files.ranges)
	}
	checkLog(t, dir, 3)
}

// A write that is whole, but not what was written, was not torn by a stop.
func TestDamageIsNotRepaired(t *testing.T) {
	for _, behind := range []int{20, 100, 300, 1000} {
		t.Run(fmt.Sprint(behind, " bytes before the end"), func(t *testing.T) {
			dir := t.TempDir()
			log, err := open(dir, &metadb.BoltMetaDB{})
			if err != nil {
				t.Fatal(err)
			}
			for index := uint64(1); index <= 5; index++ {
				if err := log.StoreLog(entry(index)); err != nil {
					t.Fatal(err)
				}
			}
			if err := log.Close(); err != nil {
				t.Fatal(err)
			}
			rewrite(t, dir, func(c []byte, end int) { c[end-behind] ^= 4 })
			if _, err := open(dir, repairing{&metadb.BoltMetaDB{}}); !errors.Is(err, disk.ErrDamaged) {
				t.Errorf("the error is %v, want %v", err, disk.ErrDamaged)
			}
		})
	}
}
