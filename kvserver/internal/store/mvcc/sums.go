package mvcc

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// sumPageBytes keeps a page out of the blob files.
const sumPageBytes = blobValue - 64

// versionSum has the CRC that a put adds to the hash, and the size of its record.
type versionSum struct {
	rev       Revision
	sum, size uint32
}

// sumOf needs a scratch buffer, because one on the stack would escape to the heap.
func sumOf(scratch *[hashedRevisionLen]byte, rev Revision, raw []byte) versionSum {
	sum := crc32.Checksum(appendHashedRevision(scratch[:0], rev), castagnoli)
	return versionSum{rev, crc32.Update(sum, castagnoli, raw), uint32(len(raw))}
}

// sumPage has the sums of consecutive puts. On disk: do not change.
type sumPage struct {
	encoded []byte
	last    Revision
}

func (p *sumPage) add(s versionSum) {
	b := binary.AppendUvarint(p.encoded, uint64(s.rev.Main-p.last.Main))
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(s.rev.Sub)), uint64(s.size))
	p.encoded, p.last = binary.BigEndian.AppendUint32(b, s.sum), s.rev
}

func (p *sumPage) full() bool { return len(p.encoded) >= sumPageBytes }

// flush stores the page unless it is empty, and begins a new one.
func (p *sumPage) flush(db pebble.Writer) error {
	if len(p.encoded) == 0 {
		return nil
	}
	if err := db.Set(sumPageKey(p.last), p.encoded, pebble.NoSync); err != nil {
		return fmt.Errorf("write the sums of versions: %w", err)
	}
	*p = sumPage{}
	return nil
}

func sumPageKey(last Revision) []byte {
	key := appendHistoryKey(nil, last)
	key[0] = sumPrefix
	return key
}

func decodeSumPage(sums []versionSum, page []byte) ([]versionSum, error) {
	for main := int64(0); len(page) > 0; page = page[crc32.Size:] {
		var numbers [3]uint64
		for i := range numbers {
			number, n := binary.Uvarint(page)
			if n <= 0 || len(page) < n+crc32.Size {
				return nil, fmt.Errorf("%w: a page of sums ends after revision %d", ErrDamaged, main)
			}
			numbers[i], page = number, page[n:]
		}
		main += int64(numbers[0])
		sums = append(sums, versionSum{Revision{main, uint32(numbers[1])}, binary.BigEndian.Uint32(page), uint32(numbers[2])})
	}
	return sums, nil
}

// newSums has the sums that do not fill a page yet. Those that a stop loses are computed again.
type newSums struct {
	mu   sync.Mutex
	page sumPage
}

// add must follow the commit of the versions, so that no crash leaves a sum without its version.
func (s *newSums) add(db pebble.Writer, sums ...versionSum) error {
	page := s.current()
	for _, sum := range sums {
		if page.add(sum); !page.full() {
			continue
		}
		if err := page.flush(db); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.page = page
	return nil
}

// current returns a page whose bytes never change.
func (s *newSums) current() sumPage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.page
}

// sumReader looks up the sums of puts, whose revisions must ascend.
type sumReader struct {
	pages        *pebble.Iterator
	versions     *versionReader
	unstored     []byte // the page after the stored ones
	ended        bool   // there is no further page
	buffer, rest []versionSum
	scratch      [hashedRevisionLen]byte
}

func (v *PinnedView) openSums(ctx context.Context) (*sumReader, error) {
	versions, err := v.openVersions(ctx)
	if err != nil {
		return nil, err
	}
	pages, err := v.reader.NewIterWithContext(ctx, &pebble.IterOptions{LowerBound: []byte{sumPrefix}, UpperBound: []byte{sumPrefix + 1}})
	if err != nil {
		return nil, closeIter(versions.it, fmt.Errorf("read the sums of versions: %w", err))
	}
	return &sumReader{pages: pages, versions: versions, unstored: v.unstoredSums}, nil
}

func (r *sumReader) close(err error) error { return closeIter(r.pages, closeIter(r.versions.it, err)) }

// of returns the sum of a put, and reads its value only if the sum is missing.
func (r *sumReader) of(c historyRecord) (versionSum, error) {
	if sum, found, err := r.find(c.rev); found || err != nil {
		return sum, err
	}
	return r.compute(c)
}

func (r *sumReader) compute(c historyRecord) (versionSum, error) {
	raw, err := r.versions.at(c)
	return sumOf(&r.scratch, c.rev, raw), err
}

func (r *sumReader) find(rev Revision) (_ versionSum, found bool, _ error) {
	for {
		for ; len(r.rest) > 0; r.rest = r.rest[1:] {
			if order := compareRevisions(r.rest[0].rev, rev); order >= 0 {
				return r.rest[0], order == 0, nil
			}
		}
		if r.ended {
			return versionSum{}, false, nil
		}
		r.ended = !r.pages.SeekGE(sumPageKey(rev))
		page, err := r.unstored, r.pages.Error()
		if !r.ended {
			page, err = r.pages.ValueAndErr()
		}
		if err == nil {
			r.buffer, err = decodeSumPage(r.buffer[:0], page)
		}
		if err != nil {
			return versionSum{}, false, fmt.Errorf("read the sums of versions: %w", err)
		}
		if r.rest = r.buffer; !r.ended && (len(r.rest) == 0 || compareRevisions(r.rest[len(r.rest)-1].rev, rev) < 0) {
			return versionSum{}, false, fmt.Errorf("%w: the page of sums for revision %d has other revisions", ErrDamaged, rev.Main)
		}
	}
}

// check returns ErrDamaged unless the record has this sum.
func (s versionSum) check(scratch *[hashedRevisionLen]byte, key, raw []byte) error {
	if sumOf(scratch, s.rev, raw) != s {
		return fmt.Errorf("%w: the value of the key %q at revision %d is not the one that was written", ErrDamaged, key, s.rev.Main)
	}
	return nil
}
