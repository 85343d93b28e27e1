package mvcc

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/hint"
	"muster/kvserver/internal/base/budget"
)

// Options of a store. The zero value is usable.
type Options struct {
	// Logger receives what Pebble has to say; nil discards it.
	Logger *slog.Logger
	// OnFatal is called when the store cannot continue, and must end the process:
	// the goroutine that found the failure never returns. Nil panics.
	OnFatal func(error)
	// FS holds the files; nil is the operating system's.
	FS vfs.FS
	// CacheBytes is the size of the block cache and the memtables together; 0 is
	// 64 to 512 MiB, by the memory of the host. Keep it well above MemTableBytes, or
	// filter blocks are evicted and re-read.
	CacheBytes int64
	// RecentBytes is how much is kept of the large values that were written last; 0 is
	// 4 to 256 MiB, by the memory of the host.
	RecentBytes int64
	// RowCacheBytes is about how much is kept of what was written last, for
	// writing it again; 0 is 16 MiB.
	RowCacheBytes int64
	// MemTableBytes is how much is written before a flush; 0 is 8 MiB.
	MemTableBytes uint64
	// StepBytes is how much a Writer may write; 0 is as much as Pebble can take.
	StepBytes int
	// Loading is for a store that a Loader fills. Large values are written once and without
	// compression, which would take most of the time.
	Loading bool
	// Stalls, unless nil, is where they are counted.
	Stalls *Stalls
	// MustExist refuses to make a new store.
	MustExist bool
	// ReadOnly opens an existing store without changing it.
	ReadOnly bool
}

// Store is a multi-version store in one directory.
//
// Reads may be concurrent with each other and with everything else. Writers
// and Commit are for one goroutine at a time, as is ScrubStep; the two may
// run beside each other.
type Store struct {
	db     *pebble.DB
	files  *files
	cache  *blockCache
	reads  source // db, except in tests that come between two steps of a read
	head   atomic.Pointer[Head]
	recent *recentValues
	rows   *rowCache // for Writers
	latest *latest   // for Writers
	// filter is for Writers; nil if there is none.
	filter *keyFilter
	purge  purgeState
	purged atomic.Int64 // purge.done, for other goroutines
	round  round
	// numbering is where NumberStep continues; empty if it has nothing to do.
	numbering []byte

	counts countCache
	tally  tally
	lists  lists
	points points
	merger merger

	purgedKeys purgedKeys
	listValues listValues
	halving    sync.Mutex // held by the list that has a second processor

	compactions      compactions
	hashed           atomic.Pointer[spans] // of the last hash
	spanLimits       spanLimits
	sums             newSums
	sumUpkeep        sumUpkeep
	verified         atomic.Int64 // verifyState.ended
	written, removed atomic.Int64 // bytes; see InUse

	reclaimed atomic.Int64 // removed, when the disk space was last looked at
	uncharged atomic.Int64 // bytes of the files beyond InUse after the last Reclaim
	slack     int64        // reclaimSlack, except in tests

	readOnly    bool
	stepBytes   int
	bucketBytes int   // the constant, except in tests
	aheadAfter  int64 // the constant, except in tests
}

// source is what reads need of Pebble.
type source interface {
	pebble.Reader
	NewSnapshot() *pebble.Snapshot
}

// Open opens the store in dir and makes a new one when there is none, unless
// the options forbid it. It does not read the data. The error is ErrFormat
// when the directory holds something else.
//
// The write-ahead log is off: after a crash the store is as it was at some
// earlier Commit, which is never before the last Flush.
func Open(dir string, opts Options) (*Store, error) {
	opts = opts.sizedFor(budget.Memory())
	cache := newBlockCache(opts)
	defer cache.cache.Unref() // the database keeps it
	files := newFiles(dir, opts)
	db, err := pebble.Open(dir, pebbleOptions(opts, cache.cache, files))
	if err != nil {
		return nil, openError(dir, err)
	}
	s := &Store{
		db:     db,
		files:  files,
		cache:  cache,
		reads:  db,
		recent: newRecentValues(opts.RecentBytes),
		rows:   newRowCache(opts.RowCacheBytes),
		latest: newLatest(latestSlots),
		counts: countCache{worth: countsWorth},
		tally:  tally{db: db, split: tallySplit, merge: tallyMerge},
		slack:  reclaimSlack,

		listValues:  listValues{most: cache.most / 2},
		sumUpkeep:   sumUpkeep{turn: make(chan struct{}, 1), lost: map[Revision]int{}},
		spanLimits:  spanLimits{spanRecords, refreshedSpans},
		readOnly:    opts.ReadOnly,
		stepBytes:   cmp.Or(opts.StepBytes, maxStepBytes),
		bucketBytes: bucketBytes,
		aheadAfter:  aheadAfter,
	}
	if err := s.load(opts); err != nil {
		return nil, errors.Join(fmt.Errorf("open the database in %s: %w", dir, err), files.close(db))
	}
	if !opts.ReadOnly {
		s.startFilter()
	}
	return s, nil
}

// load checks the format and reads where the store stands.
func (s *Store) load(opts Options) error {
	format, err := readMeta(s.db, metaFormat, 4)
	if err != nil {
		return err
	}
	number := uint32(formatVersion)
	if format != nil {
		number = binary.BigEndian.Uint32(format)
	} else if err := create(s.db, opts.MustExist || opts.ReadOnly); err != nil {
		return err
	}
	if number != formatVersion && number != formatAhead {
		return hint.Add(fmt.Errorf("%w: the data has format %d, this musterd reads %d", ErrFormat, number, formatAhead), "run the version that wrote it")
	}
	head, err := readHead(s.db)
	if err == nil && number == formatAhead && !opts.ReadOnly {
		err = removeAhead(s.db, head)
	}
	if err != nil {
		return err
	}
	s.head.Store(&head)
	s.points.reset(&head)
	s.sumUpkeep.opened = head.Current
	if s.purge, err = readPurgeState(s.db); err != nil {
		return err
	}
	if err := s.loadNumbering(head); err != nil {
		return err
	}
	verification, err := readVerifyState(s.db)
	if err != nil {
		return err
	}
	s.verified.Store(verification.ended)
	written, removed, err := loadSize(s.db)
	if err != nil {
		return err
	}
	s.written.Store(written)
	s.removed.Store(removed)
	s.files.blobs.inUse.Store(s.InUse())
	return s.tally.load(head, opts.ReadOnly)
}

// create makes a new store of an empty db.
func create(db *pebble.DB, mustExist bool) (err error) {
	it, err := db.NewIter(nil)
	if err != nil {
		return fmt.Errorf("read the new database: %w", err)
	}
	empty := !it.First()
	if err := it.Close(); err != nil {
		return fmt.Errorf("read the new database: %w", err)
	}
	if !empty || mustExist {
		return hint.Add(fmt.Errorf("%w: the directory contains data without a format version", ErrFormat), "use another data directory")
	}
	if err := putFormat(db, formatVersion); err != nil {
		return err
	}
	if err := db.Set(metaKey(metaWritten), binary.BigEndian.AppendUint64(nil, 0), pebble.NoSync); err != nil {
		return fmt.Errorf("write how many bytes are in use: %w", err)
	}
	if err := db.Set(tallyKey(lowestKey), binary.AppendVarint(nil, 0), pebble.NoSync); err != nil {
		return fmt.Errorf("write a count of keys: %w", err)
	}
	return flush(db)
}

// DB gives access to the Pebble below, where the owner of the store keeps
// state of its own. First bytes 'k', 'l', 'm', 'n', 'r' and 't' of keys belong to this
// package.
func (s *Store) DB() *pebble.DB { return s.db }

// Head is where the store stands after the last Commit.
func (s *Store) Head() Head { return *s.head.Load() }

// Range answers r as etcd does; the header has the revision only. Errors are
// ErrCompacted, ErrFutureRev, the context's, and failures of the store.
func (s *Store) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	return s.rangeInto(ctx, r, nil)
}

func (s *Store) rangeInto(ctx context.Context, r *pb.RangeRequest, encoded Fields) (*pb.RangeResponse, error) {
	for {
		view := s.present()
		resp, err := view.rangeInto(ctx, r, encoded)
		if s.Head().Compacted == view.head.Compacted {
			return resp, err
		}
		// A compaction happened between the choice of the revision and the end of
		// the read, so versions may have been missing: read again at the new head.
	}
}

// present returns a view that is not pinned: a compaction can remove its versions.
func (s *Store) present() View {
	at := s.head.Load()
	view := s.view(s.reads, *at)
	view.points, view.at, view.recent = &s.points, at, s.recent
	return view
}

func (s *Store) view(reader pebble.Reader, head Head) View {
	return View{reader: reader, head: head, store: s, damage: &s.files.damage}
}

// Pin returns a view of the store that does not change. Close it soon: it
// keeps deleted data on disk.
func (s *Store) Pin() *PinnedView {
	for {
		head := s.Head()
		view := s.pin(head)
		if s.Head().Compacted == head.Compacted {
			return view
		}
		// Compacted versions may already be missing from the snapshot.
		_ = view.Close() // always nil
	}
}

func (s *Store) pin(head Head) *PinnedView {
	unstored := s.sums.current() // first: if it is stored meanwhile, the snapshot has it
	hashed := s.hashed.Load()    // first, too: the snapshot must have its revisions
	snapshot := s.reads.NewSnapshot()
	return &PinnedView{View: s.view(snapshot, head), snapshot: snapshot, unstoredSums: unstored.encoded, hashed: hashed}
}

// Commit makes everything that w has written visible in one step, and releases w.
// After an error the store must be closed; either all of the step is visible then,
// or nothing.
func (s *Store) Commit(w *Writer) error {
	head, err := w.finish()
	if err != nil {
		return errors.Join(err, w.Discard())
	}
	grown, err := s.tally.prepare(w.batch, w.grown)
	if err != nil {
		return errors.Join(err, w.Discard())
	}
	if err := s.db.Apply(w.batch, pebble.NoSync); err != nil {
		return errors.Join(fmt.Errorf("commit to the database: %w", err), w.Discard())
	}
	complete := !w.ahead.begun() // written has all changed keys
	w.ahead = ahead{}
	s.written.Add(w.bytes)
	s.files.blobs.inUse.Store(s.InUse())
	s.files.tables.measure(w.bytes, w.versions)
	if err := s.sums.add(s.db, w.sums...); err != nil {
		return errors.Join(err, w.Discard())
	}
	s.recent.add(w.Events())
	s.filter.resize(w.grown)
	// First, because the hash must be computed before the compaction is purged.
	s.compactions.add(w.compacted)
	s.tally.advance(grown, head.Current, func() { s.lists.commit(&head, &s.head, w.written, complete) })
	s.points.reset(&head)
	for key, raw := range w.written {
		if err := s.latest.set(key, raw); err != nil {
			return errors.Join(err, w.Discard())
		}
		if w.record.wantsRow(raw) || s.rows.has(key) {
			s.rows.set(key, raw)
		}
	}
	return errors.Join(w.Discard(), s.tally.balance(grown))
}

// Flush returns once everything committed before the call survives a crash.
func (s *Store) Flush() error { return flush(s.db) }

func flush(db *pebble.DB) error {
	if err := db.Flush(); err != nil {
		return fmt.Errorf("flush the database: %w", err)
	}
	return nil
}

// Checkpoint makes dir, which must not exist, a store with what was committed
// before the call, and perhaps some of what is committed during it. Files are
// hard links where the file system allows.
func (s *Store) Checkpoint(dir string) error {
	if err := s.Flush(); err != nil {
		return err
	}
	if err := s.db.Checkpoint(dir); err != nil {
		return fmt.Errorf("checkpoint the database to %s: %w", dir, err)
	}
	return nil
}

// Close releases the store. What was not flushed is lost. All views must have
// been closed.
func (s *Store) Close() error {
	s.filter.close()
	if !s.merger.close(s.files.check.stuck) {
		return fmt.Errorf("close the database: %w", ErrDamaged)
	}
	s.points.reset(nil)
	s.listValues.close()
	if err := s.files.close(s.db); err != nil {
		return fmt.Errorf("close the database: %w", err)
	}
	return nil
}
