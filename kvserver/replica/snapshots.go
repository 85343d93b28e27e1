package replica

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
	"muster/kvserver/machine"
)

// snapshotFormat is the version of snapshot.json.
const snapshotFormat = 1

const (
	snapshotFile = "snapshot.json"
	stagedDir    = "incoming"
	outgoingDir  = "outgoing-"
)

// errNoSnapshot is returned by Open for an id that is not the present one.
var errNoSnapshot = errors.New("no such snapshot")

// errOutdated is returned when a snapshot taken here was overtaken by a
// received one.
var errOutdated = errors.New("replaced by a received snapshot")

// snapshots is raft's snapshot store. A snapshot here is not a copy but a record:
// "the state machine's own store contains everything up to index, synced to disk".
// Taking a snapshot flushes the store and writes a small file; raft may then delete
// its log below the index.
//
// To send a snapshot, it streams a checkpoint of the current store, which may be
// newer than the recorded index; Open returns the position of the checkpoint. To
// receive one, it unpacks the stream next to the store and records it as staged
// before it confirms the snapshot to raft; restore then installs it. If
// the member stops in between, the next start completes the installation.
type snapshots struct {
	files   vfs.FS
	dir     string
	machine *machine.Machine
	logger  *slog.Logger
	// onReceive, unless nil, is told how long receiving a snapshot took.
	onReceive func(took time.Duration)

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

func openSnapshots(files vfs.FS, dir string, m *machine.Machine, logger *slog.Logger) (*snapshots, error) {
	if err := files.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the snapshot directory: %w", err)
	}
	s := &snapshots{files: files, dir: dir, machine: m, logger: logger}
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
	data, err := disk.ReadFile(files, filepath.Join(dir, snapshotFile))
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the snapshot record: %w", err)
	}
	record := &snapshotRecord{}
	if err := decodeRecord(data, record); err != nil {
		return nil, disk.Damaged(filepath.Join(dir, snapshotFile), err)
	}
	if record.Format != snapshotFormat {
		return nil, hint.Add(fmt.Errorf("the snapshot record %s has format %d, this musterd reads %d", filepath.Join(dir, snapshotFile), record.Format, snapshotFormat), "use the musterd version that wrote it")
	}
	s.current = record
	return s, nil
}

// bootstrap records the initial state of a new cluster, which is in the store.
func (s *snapshots) bootstrap(configuration raft.Configuration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.recordLocked(snapshotRecord{
		Format: snapshotFormat, Index: bootstrapIndex, Term: bootstrapTerm,
		Configuration: configuration, ConfigurationIndex: bootstrapIndex, Applied: bootstrapIndex,
	})
}

// Create implements raft.SnapshotStore, for a snapshot taken here and for one
// that arrives: only the latter is written to.
func (s *snapshots) Create(_ raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &snapshotSink{store: s, record: snapshotRecord{
		Format: snapshotFormat, Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}}, nil
}

// List implements raft.SnapshotStore.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil {
		return nil, nil
	}
	return []*raft.SnapshotMeta{s.current.meta()}, nil
}

// Open implements raft.SnapshotStore. For a staged snapshot the reader is
// empty: restore takes the unpacked directory.
func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	if s.current == nil || s.current.meta().ID != id {
		s.mu.Unlock()
		return nil, nil, fmt.Errorf("snapshot %s: %w", id, errNoSnapshot)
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
		return nil, nil, fmt.Errorf("create a checkpoint of the store for another member: %w", err)
	}
	stream, size, err := packDirectory(s.files, dir)
	if err != nil {
		return nil, nil, errors.Join(err, s.files.RemoveAll(dir))
	}
	meta := recordAt(position).meta()
	meta.Size = size
	return meta, &removeOnClose{stream, s.files, dir}, nil
}

// index is the recorded snapshot's index, 0 without one.
func (s *snapshots) index() uint64 {
	index, _ := s.position()
	return index
}

// position is the recorded snapshot's index and term, 0 without one.
func (s *snapshots) position() (index, term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil {
		return 0, 0
	}
	return s.current.Index, s.current.Term
}

func (s *snapshots) recordLocked(record snapshotRecord) error {
	data, err := encodeRecord(record)
	if err != nil {
		return err
	}
	if err := disk.WriteFile(s.files, filepath.Join(s.dir, snapshotFile), data); err != nil {
		return fmt.Errorf("write the snapshot record: %w", err)
	}
	s.current = &record
	return nil
}

// snapshotSink receives a snapshot, or records one that was taken here.
type snapshotSink struct {
	store    *snapshots
	record   snapshotRecord
	unpacker *unpacker
	began    time.Time // when the first of it was received
}

func (k *snapshotSink) ID() string { return k.record.meta().ID }

func (k *snapshotSink) Write(p []byte) (int, error) {
	if k.unpacker == nil {
		staged := filepath.Join(k.store.dir, stagedDir)
		if err := k.store.files.RemoveAll(staged); err != nil {
			return 0, err
		}
		k.unpacker, k.began = newUnpacker(k.store.files, staged), time.Now()
	}
	return k.unpacker.Write(p)
}

func (k *snapshotSink) Close() error {
	if k.unpacker != nil {
		if err := k.unpacker.Close(); err != nil {
			return fmt.Errorf("unpack the received snapshot: %w", err)
		}
		if k.store.onReceive != nil {
			k.store.onReceive(time.Since(k.began))
		}
		k.record.Staged = true
		k.record.Applied = k.record.Index
	}
	k.store.mu.Lock()
	defer k.store.mu.Unlock()
	// raft takes snapshots beside its main loop, which may have received a
	// newer one meanwhile.
	if now := k.store.current; k.unpacker == nil && now != nil && (now.Staged || now.Index > k.record.Index) {
		return fmt.Errorf("snapshot at index %d: %w at index %d", k.record.Index, errOutdated, now.Index)
	}
	return k.store.recordLocked(k.record)
}

func (k *snapshotSink) Cancel() error {
	if k.unpacker == nil {
		return nil
	}
	k.unpacker.abort()
	return k.store.removeStaged()
}

type emptyReader struct{}

func (emptyReader) Read([]byte) (int, error) { return 0, io.EOF }

type removeOnClose struct {
	io.ReadCloser
	files vfs.FS
	dir   string
}

func (r *removeOnClose) Close() error {
	return errors.Join(r.ReadCloser.Close(), r.files.RemoveAll(r.dir))
}
