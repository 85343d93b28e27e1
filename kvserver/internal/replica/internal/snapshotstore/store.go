// Package snapshotstore records, sends, receives and installs raft's snapshots.
package snapshotstore

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"muster/kvserver/disk"
	"muster/kvserver/hint"
	"muster/kvserver/internal/replica/internal/jsonrecord"
	"muster/kvserver/internal/store/machine"
)

// snapshotFormat is the version of snapshot.json.
const snapshotFormat = 1

// The contents of the snapshot directory.
const (
	RecordFile  = "snapshot.json"
	StagedDir   = "incoming"
	outgoingDir = "outgoing-"
)

// ErrNotFound is returned by Open for an id that is not the present one.
var ErrNotFound = errors.New("no such snapshot")

// errOutdated is returned when a snapshot taken here was overtaken by a
// received one.
var errOutdated = errors.New("replaced by a received snapshot")

// Store is raft's snapshot store. A snapshot here is not a copy but a record:
// "the state machine's own store contains everything up to index, synced to disk".
// Taking a snapshot flushes the store and writes a small file; raft may then delete
// its log below the index.
//
// To send a snapshot, it streams a checkpoint of the current store, which may be
// newer than the recorded index; Open returns the position of the checkpoint. To
// receive one, it unpacks the stream next to the store and records it as staged
// before it confirms the snapshot to raft; Restore then installs it. If
// the member stops in between, the next start completes the installation. An interrupted
// transfer can continue; see incoming.
type Store struct {
	files   vfs.FS
	dir     string
	machine *machine.Machine
	logger  *slog.Logger
	// OnReceive, unless nil, is called with the time that receiving a snapshot took.
	OnReceive func(took time.Duration)

	incoming incoming

	mu      sync.Mutex
	current *snapshotRecord // nil: none taken yet
	sending int
}

// snapshotRecord is snapshot.json.
type snapshotRecord struct {
	Format             int                `json:"format"`
	Index              uint64             `json:"index"`
	Term               uint64             `json:"term"`
	Configuration      raft.Configuration `json:"configuration"`
	ConfigurationIndex uint64             `json:"configurationIndex"`
	// Applied is what the store had applied; below Index when the entries in
	// between were raft's own and never reach a state machine.
	Applied uint64 `json:"applied"`
	// Staged is true from the moment a received snapshot is complete on disk until
	// it has replaced the store.
	Staged bool `json:"staged,omitempty"`
}

// recordAt describes a store that is at the position.
func recordAt(position machine.Position) snapshotRecord {
	record := snapshotRecord{
		Format: snapshotFormat, Index: position.Index, Term: position.Term,
		ConfigurationIndex: position.ConfigurationIndex, Applied: position.Index,
	}
	if position.Configuration != nil {
		record.Configuration = raft.DecodeConfiguration(position.Configuration)
	}
	return record
}

func (r snapshotRecord) meta() *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version:            raft.SnapshotVersionMax,
		ID:                 strconv.FormatUint(r.Term, 10) + "-" + strconv.FormatUint(r.Index, 10),
		Index:              r.Index,
		Term:               r.Term,
		Configuration:      r.Configuration,
		ConfigurationIndex: r.ConfigurationIndex,
	}
}

// Open reads the record in dir. m may be nil until a snapshot is sent or installed; see Attach.
func Open(files vfs.FS, dir string, m *machine.Machine, logger *slog.Logger) (*Store, error) {
	if err := files.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the snapshot directory: %w", err)
	}
	s := &Store{files: files, dir: dir, machine: m, logger: logger}
	s.incoming = incoming{files: files, dir: filepath.Join(dir, StagedDir), logger: logger}
	names, err := files.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list the snapshot directory: %w", err)
	}
	for _, name := range names {
		if !strings.HasPrefix(name, outgoingDir) {
			continue
		}
		if err := files.RemoveAll(filepath.Join(dir, name)); err != nil {
			return nil, fmt.Errorf("remove the checkpoint of an interrupted transfer: %w", err)
		}
	}
	if s.current, err = readRecord(files, dir); err != nil {
		return nil, err
	}
	return s, nil
}

// RecordedIndex is Index for a directory that another process has open.
func RecordedIndex(files vfs.FS, dir string) (uint64, error) {
	record, err := readRecord(files, dir)
	return (&Store{current: record}).Index(), err
}

// readRecord returns nil if there is no record.
func readRecord(files vfs.FS, dir string) (*snapshotRecord, error) {
	data, err := disk.ReadFile(files, filepath.Join(dir, RecordFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the snapshot record: %w", err)
	}
	record := &snapshotRecord{}
	if err := jsonrecord.Decode(data, record); err != nil {
		return nil, disk.Damaged(filepath.Join(dir, RecordFile), err)
	}
	if record.Format != snapshotFormat {
		return nil, hint.Add(fmt.Errorf("the snapshot record %s has format %d, this musterd reads %d", filepath.Join(dir, RecordFile), record.Format, snapshotFormat), "use the musterd version that wrote it")
	}
	return record, nil
}

// Attach sets the state machine of a store that was opened without one.
func (s *Store) Attach(m *machine.Machine) { s.machine = m }

// Bootstrap records the initial state of a new cluster, which is in the store.
func (s *Store) Bootstrap(index, term uint64, configuration raft.Configuration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.recordLocked(snapshotRecord{
		Format: snapshotFormat, Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: index, Applied: index,
	})
}

// Create implements raft.SnapshotStore, for a snapshot taken here and for one
// that arrives: only the latter is written to.
func (s *Store) Create(_ raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &Sink{store: s, record: snapshotRecord{
		Format: snapshotFormat, Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}}, nil
}

// List implements raft.SnapshotStore.
func (s *Store) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil {
		return nil, nil
	}
	return []*raft.SnapshotMeta{s.current.meta()}, nil
}

// Open implements raft.SnapshotStore. For a staged snapshot the reader is
// empty: Restore takes the unpacked directory.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	if s.current == nil || s.current.meta().ID != id {
		s.mu.Unlock()
		return nil, nil, fmt.Errorf("snapshot %s: %w", id, ErrNotFound)
	}
	if s.current.Staged {
		defer s.mu.Unlock()
		return s.current.meta(), io.NopCloser(emptyReader{}), nil
	}
	s.sending++
	dir := filepath.Join(s.dir, outgoingDir+strconv.Itoa(s.sending))
	s.mu.Unlock()

	position, err := s.machine.Checkpoint(dir)
	if err != nil {
		return nil, nil, fmt.Errorf("create a checkpoint of the database for another member: %w", err)
	}
	stream, err := openCheckpoint(s.files, dir)
	if err != nil {
		return nil, nil, errors.Join(err, s.files.RemoveAll(dir))
	}
	meta := recordAt(position).meta()
	meta.Size = archiveSize(stream.content)
	return meta, stream, nil
}

// Index is the recorded snapshot's index, 0 without one.
func (s *Store) Index() uint64 {
	index, _ := s.Position()
	return index
}

// Position is the recorded snapshot's index and term, 0 without one.
func (s *Store) Position() (index, term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil {
		return 0, 0
	}
	return s.current.Index, s.current.Term
}

// Covered is the index that RecordCovered would record.
func (s *Store) Covered() uint64 {
	if s.machine == nil || s.machine.Position().Configuration == nil {
		return s.Index()
	}
	return max(s.Index(), s.machine.Position().Index)
}

// RecordCovered records a snapshot of all that the state machine has applied. raft must not be running.
func (s *Store) RecordCovered() error {
	if s.Covered() == s.Index() {
		return nil
	}
	if err := s.machine.Flush(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.recordLocked(recordAt(s.machine.Position()))
}

func (s *Store) recordLocked(record snapshotRecord) error {
	data, err := jsonrecord.Encode(record)
	if err != nil {
		return err
	}
	if err := disk.WriteFile(s.files, filepath.Join(s.dir, RecordFile), data); err != nil {
		return fmt.Errorf("write the snapshot record: %w", err)
	}
	s.current = &record
	return nil
}

type emptyReader struct{}

func (emptyReader) Read([]byte) (int, error) { return 0, io.EOF }
