package mvcc

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// bucketBytes of records are in memory at a time. A store with fewer small records fits into the cache.
	bucketBytes = 8 << 20
	// sorterBuffers is the memory for the records that wait to be written, in all buckets.
	sorterBuffers = 16 << 20
	// sorterStep is how many versions are sorted for each part that is sent meanwhile. Receivers give up without progress.
	sorterStep = 128 * partChanges
	// sorterSpare is the disk space that a sorter leaves free, beyond as much as it takes.
	sorterSpare = 1 << 30
	// sortedHeader has the revision and the length of a record.
	sortedHeader = 8 + 4 + 2
)

// sorter brings the small records into the order of their revisions. The tables have them in the order of their keys, so
// a lookup reads a whole block for each. The sorter reads the tables once, into buckets of revisions in a file without a name.
//
// It is only a shortcut. Whatever it lacks, for example after an error, is looked up. A nil sorter has nothing.
type sorter struct {
	versions *pebble.Iterator // nil when all are read
	file     vfs.File
	size     int64
	buckets  []bucket

	loadedTo Revision
	loaded   []byte
	index    []sortedRecord // of loaded, by revision
	next     int            // in index
}

// sortedRecord has no pointers, so the garbage collector does not scan an index.
type sortedRecord struct {
	rev        Revision
	begin, end uint32
}

// bucket has the records after the bucket before, and up to a revision.
type bucket struct {
	last    Revision
	room    int // bytes; records without a sum are not planned for
	pending []byte
	extents []extent
}

type extent struct {
	offset int64
	length int
}

// newSorter returns nil if sorting does not pay or is not possible.
func (v *PinnedView) newSorter(ctx context.Context) *sorter {
	if v.store.readOnly {
		return nil
	}
	buckets, err := v.planBuckets(ctx)
	if err != nil || len(buckets) < 2 {
		return nil
	}
	file, err := v.store.files.createUnnamed(2*uint64(len(buckets))*uint64(v.store.bucketBytes) + sorterSpare)
	if err != nil {
		return nil
	}
	s := &sorter{file: file, buckets: buckets}
	all := &pebble.IterOptions{LowerBound: []byte{versionPrefix}, UpperBound: []byte{versionPrefix + 1}}
	if s.versions, err = v.reader.NewIterWithContext(ctx, all); err != nil {
		s.close()
		return nil
	}
	s.versions.First()
	return s
}

// planBuckets takes the sizes from the stored sums.
func (v *PinnedView) planBuckets(ctx context.Context) (buckets []bucket, err error) {
	sums, err := v.openSums(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = sums.close(err) }()
	var page []versionSum
	for valid := sums.pages.First(); valid; valid = sums.pages.Next() {
		if page, err = decodeSumPage(page[:0], sums.pages.Value()); err != nil {
			return nil, err
		}
		for _, sum := range page {
			if sum.size >= blobValue {
				continue
			}
			if len(buckets) == 0 || buckets[len(buckets)-1].room >= v.store.bucketBytes {
				buckets = append(buckets, bucket{})
			}
			b := &buckets[len(buckets)-1]
			b.last, b.room = sum.rev, b.room+sortedHeader+int(sum.size)
		}
	}
	return buckets, nil
}

// step sorts the next versions.
func (s *sorter) step() {
	if s == nil || s.versions == nil {
		return
	}
	for n := 0; n < sorterStep && s.versions.Valid(); n++ {
		if s.add() != nil {
			s.close()
			return
		}
		s.versions.Next()
	}
	if !s.versions.Valid() {
		s.endScan()
	}
}

func (s *sorter) add() error {
	size := version{it: s.versions}.size()
	if size == 0 || size >= blobValue {
		return nil
	}
	key := s.versions.Key()
	rev, err := decodeSuffix(key[split(key):])
	at := s.find(rev)
	if err != nil || at == len(s.buckets) || s.buckets[at].room <= 0 {
		return err
	}
	raw, err := s.versions.ValueAndErr()
	if err != nil {
		return err
	}
	b := &s.buckets[at]
	b.room -= sortedHeader + len(raw)
	b.pending = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b.pending, uint64(rev.Main)), rev.Sub)
	b.pending = append(binary.BigEndian.AppendUint16(b.pending, uint16(len(raw))), raw...)
	if len(b.pending) < min(sorterBuffers/len(s.buckets), partBytes) && b.room > 0 {
		return nil
	}
	n, err := s.file.Write(b.pending)
	b.extents, b.pending = append(b.extents, extent{s.size, n}), b.pending[:0]
	s.size += int64(n)
	return err
}

func (s *sorter) find(rev Revision) int {
	at, _ := slices.BinarySearchFunc(s.buckets, rev, func(b bucket, rev Revision) int { return compareRevisions(b.last, rev) })
	return at
}

// record returns nil if it lacks the record. Revisions must ascend. The result is valid until the next call.
func (s *sorter) record(rev Revision) []byte {
	if s == nil || s.versions != nil {
		return nil
	}
	if compareRevisions(rev, s.loadedTo) > 0 {
		if s.buckets = s.buckets[s.find(rev):]; len(s.buckets) == 0 || s.load(s.buckets[0]) != nil {
			s.close()
		}
	}
	for ; s.next < len(s.index); s.next++ {
		switch r := s.index[s.next]; compareRevisions(r.rev, rev) {
		case 0:
			return s.loaded[r.begin:r.end]
		case 1:
			return nil
		}
	}
	return nil
}

func (s *sorter) load(b bucket) error {
	s.index, s.next = s.index[:0], 0
	size := len(b.pending)
	for _, e := range b.extents {
		size += e.length
	}
	s.loadedTo, s.loaded = b.last, append(slices.Grow(s.loaded[:0], size), b.pending...)
	for _, e := range b.extents {
		at := len(s.loaded)
		s.loaded = s.loaded[:at+e.length]
		if _, err := s.file.ReadAt(s.loaded[at:], e.offset); err != nil {
			return err
		}
	}
	for rest := s.loaded; len(rest) >= sortedHeader; {
		rev := Revision{Main: int64(binary.BigEndian.Uint64(rest)), Sub: binary.BigEndian.Uint32(rest[8:])}
		end := sortedHeader + int(binary.BigEndian.Uint16(rest[12:]))
		if end > len(rest) {
			return errors.New("the file of sorted records is damaged")
		}
		at := len(s.loaded) - len(rest)
		s.index, rest = append(s.index, sortedRecord{rev, uint32(at + sortedHeader), uint32(at + end)}), rest[end:]
	}
	slices.SortFunc(s.index, func(a, b sortedRecord) int { return compareRevisions(a.rev, b.rev) })
	return nil
}

func (s *sorter) endScan() {
	if s.versions != nil {
		_ = s.versions.Close() // the lookups of the missing records return the error
		s.versions = nil
	}
}

// close frees the file. The sorter has nothing afterwards.
func (s *sorter) close() {
	if s == nil || s.file == nil {
		return
	}
	s.endScan()
	_ = s.file.Close() // nothing is read from it any more
	*s = sorter{}
}
