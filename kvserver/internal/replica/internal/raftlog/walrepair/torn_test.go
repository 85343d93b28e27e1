package walrepair_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"

	"muster/kvserver/disk"
	"muster/kvserver/internal/replica/internal/raftlog/walrepair"
	"muster/kvserver/test/support/randomtest"
	"muster/kvserver/test/support/tier"
)

// writtenLog is a log of one segment.
type writtenLog struct {
	*testing.T
	file    string
	state   types.PersistentState
	content []byte
	// ends has the offset behind each write, after a first 0.
	ends []int
}

// writeLog makes one write of each batch of values.
func writeLog(t *testing.T, batches [][][]byte) *writtenLog {
	dir, meta := t.TempDir(), &metadb.BoltMetaDB{}
	log, err := wal.Open(dir, wal.WithMetaStore(meta), wal.WithSegmentSize(256<<10))
	l := &writtenLog{T: t, ends: []int{0}}
	l.must(err)
	defer log.Close()
	index := uint64(0)
	for _, batch := range batches {
		var entries []*raft.Log
		for _, value := range batch {
			index++
			entries = append(entries, &raft.Log{Index: index, Term: 1, Data: value})
		}
		l.must(log.StoreLogs(entries))
		l.file = segmentFiles(t, dir)[0]
		l.content, err = os.ReadFile(l.file)
		l.must(err)
		l.ends = append(l.ends, (len(bytes.TrimRight(l.content, "\x00"))+7)/8*8)
	}
	l.state, err = meta.Load(dir)
	l.must(err)
	return l
}

func (l *writtenLog) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

// repair returns how many writes are left of a segment with this content, or -1 if it is refused.
func (l *writtenLog) repair(content []byte) (writes int, cuts []walrepair.Cut) {
	l.Helper()
	l.must(os.WriteFile(l.file, content, 0o600))
	_, _, err := walrepair.Repair(filepath.Dir(l.file), fs.New(), l.state, func(c walrepair.Cut) { cuts = append(cuts, c) })
	after, readErr := os.ReadFile(l.file)
	l.must(readErr)
	if errors.Is(err, disk.ErrDamaged) {
		if !bytes.Equal(after, content) {
			l.Error("a damaged file was changed")
		}
		return -1, cuts
	}
	l.must(err)
	used := bytes.TrimRight(after, "\x00")
	writes = slices.Index(l.ends, (len(used)+7)/8*8)
	if writes < 0 || !bytes.HasPrefix(l.content, used) || len(after) != len(l.content) {
		l.Fatalf("the repaired file has %d bytes, and its first %d are not a row of complete writes", len(after), len(used))
	}
	if removed := len(bytes.TrimRight(content, "\x00")) > len(used); removed != (len(cuts) == 1) {
		l.Errorf("bytes were removed: %v; reported: %v", removed, cuts)
	}
	return writes, cuts
}

func noise(random *rand.Rand, n int) []byte {
	data := make([]byte, n)
	for i := range data {
		data[i] = byte(1 + random.IntN(255))
	}
	return data
}

// randomBatches has writes below and above the size of a block, and some values of zeros.
func randomBatches(random *rand.Rand, writes int) (batches [][][]byte) {
	for range writes {
		var batch [][]byte
		for range 1 + random.IntN(3) {
			value := noise(random, 1+random.IntN([]int{60, 600, 3000}[random.IntN(3)]))
			if random.IntN(8) == 0 {
				clear(value)
			}
			batch = append(batch, value)
		}
		batches = append(batches, batch)
	}
	return batches
}

// The limit of docs/guarantees.md: only zeros without a complete write behind them, or a cut in the first write, may cost entries.
func TestEveryBlockOfTheLog(t *testing.T) {
	random := randomtest.New(t)
	l := writeLog(t, append(randomBatches(random, 24), [][]byte{noise(random, 700)}))
	all := len(l.ends) - 1
	lastWrite := l.ends[all-1]
	for _, size := range []int{512, 4096} {
		for at := 0; at < l.ends[all]; at += size {
			zeroed, overwritten := slices.Clone(l.content), slices.Clone(l.content)
			clear(zeroed[at : at+size])
			copy(overwritten[at:], noise(random, size))
			for _, c := range []struct {
				name      string
				content   []byte
				looksTorn bool
			}{
				{"zeroed", zeroed, at+size > lastWrite},
				{"overwritten", overwritten, false},
				{"cut", l.content[:at/4096*4096], at/4096*4096 < l.ends[1]},
			} {
				before, _ := slices.BinarySearch(l.ends, min(at, len(c.content))+1)
				writes, _ := l.repair(c.content)
				if right := writes == -1 || writes == all || c.looksTorn && writes == before-1; !right {
					t.Errorf("%s at byte %d (%d bytes): the log opens with %d of %d writes", c.name, at, size, writes, all)
				}
			}
		}
	}
}

func TestTornWriteHealsInAnyOrder(t *testing.T) {
	random := randomtest.New(t)
	other := writeLog(t, slices.Repeat([][][]byte{{noise(random, 40)}}, 12))
	for _, earlier := range []int{0, 15} {
		lastWrites := map[string][][]byte{
			"several entries": {noise(random, 300), make([]byte, 600), noise(random, 900)},
		}
		for shift := range 8 { // one of them puts the frames where those of the log itself are
			if earlier > 0 {
				lastWrites[fmt.Sprint("a log as value, shifted by ", shift)] = [][]byte{append(noise(random, shift), other.content[:other.ends[12]]...)}
			}
		}
		for name, last := range lastWrites {
			l := writeLog(t, append(randomBatches(random, earlier), last))
			start, end := l.ends[earlier], l.ends[earlier+1]
			first, sectors := start/512, (end-1)/512-start/512+1
			for lost := 1; lost < 1<<sectors; lost++ {
				content := slices.Clone(l.content)
				for i := range sectors {
					if lost>>i&1 == 1 {
						clear(content[max(start, (first+i)*512) : (first+i+1)*512])
					}
				}
				want := earlier
				if bytes.Equal(content, l.content) {
					want++
				}
				if writes, cuts := l.repair(content); writes != want || len(cuts) > 0 && cuts[0].Offset != int64(start) {
					t.Errorf("%s after %d writes, without the sectors %b: %d writes are left, cut %v", name, earlier, lost, writes, cuts)
				}
			}
		}
	}
}

// Some of the lengths put the end of a sector behind a commit frame of the value.
func TestTornWriteEndsLikeAWholeOne(t *testing.T) {
	random := randomtest.New(t)
	other := writeLog(t, slices.Repeat([][][]byte{{noise(random, 40)}}, 3))
	for before := 0; before < 300; before += tier.Stride() {
		value := slices.Concat(bytes.Repeat([]byte{'v'}, before), other.content[:other.ends[3]], bytes.Repeat([]byte{'v'}, 512))
		l := writeLog(t, [][][]byte{{[]byte("a")}, {[]byte("b")}, {[]byte("c")}, {value}})
		clear(l.content[512:])
		if writes, _ := l.repair(l.content); writes != 3 {
			t.Errorf("with %d bytes before the copied log, %d writes are left", before, writes)
		}
	}
}

// Releases before 0.9.0 have appended to a segment that a full disk had left empty.
func TestSegmentThatWasNeverPreallocated(t *testing.T) {
	l := writeLog(t, [][][]byte{{[]byte("a")}, {[]byte("b")}})
	for want, end := range l.ends {
		if writes, _ := l.repair(l.content[:end]); writes != want {
			t.Errorf("%d writes are left of %d", writes, want)
		}
	}
}
