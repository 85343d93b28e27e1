package partial

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"muster/provision/base/keyname"
	"muster/provision/hint"
	"muster/provision/snapshot"
)

// Journals and snapshots stay for an undo while they are among the newest ones, or young.
const (
	keptFiles = 5
	keptTime  = 24 * time.Hour
)

// SnapshotsToKeep returns snapshot.Place.Keep for the next snapshot in the directory of the journals.
func SnapshotsToKeep(dir, cluster string) int {
	saved, _ := snapshot.List(dir, cluster) // there may be none
	young := slices.DeleteFunc(saved, func(m snapshot.Manifest) bool { return time.Since(m.Time) > keptTime })
	if len(young) == len(saved) {
		return 0
	}
	return max(keptFiles, len(young)+1)
}

const (
	journalFormat = 1
	journalSuffix = ".undo"
)

// Journal records the writes of a restore, without values. Its file has one line of JSON with the
// exported fields, and one for each entry.
type Journal struct {
	Format    int            `json:"format"`
	ClusterID string         `json:"clusterID"`
	Layout    keyname.Layout `json:"layout"`
	// EtcdPrefix is that of the selection.
	EtcdPrefix string `json:"etcdPrefix,omitempty"`
	// Snapshot is the file beside the journal that has the earlier values; empty if keys were only created.
	Snapshot string `json:"snapshot,omitempty"`
	// Request identifies the selection, and Planned is the number of entries of a restore that has ended. Releases
	// up to 0.8.0 and an undo record neither.
	Request string `json:"request,omitempty"`
	Planned int    `json:"planned,omitempty"`
	Path    string `json:"-"`
	// Further is the journal of an interrupted run whose resets this one does not undo; empty for none.
	Further string `json:"-"`

	entries []entry
}

type entry struct {
	Key      []byte `json:"key"` // a JSON string cannot hold every key
	Action   string `json:"action"`
	Revision int64  `json:"revision"`
	// Declared is the kubeobject.Digest of the written object. Other values have none, because it would help to guess them.
	Declared string `json:"declared,omitempty"`
}

// NewJournal creates the journal of a plan in a directory, and removes the oldest ones. before is
// a snapshot in that directory, or empty.
func NewJournal(p *Plan, dir, before string) (*Journal, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	old, _ := os.ReadDir(dir) // the next run prunes
	old = slices.DeleteFunc(old, func(e os.DirEntry) bool { return !strings.HasSuffix(e.Name(), journalSuffix) })
	j := &Journal{Format: journalFormat, ClusterID: p.clusterID, Layout: p.source.layout, EtcdPrefix: p.source.EtcdPrefix}
	_, j.Snapshot = filepath.Split(before)
	lines := []any{j}
	if p.source.undone == nil {
		j.Request = p.source.request()
		for _, e := range j.inherit(p, dir, old) {
			lines = append(lines, e)
		}
		j.Planned = len(lines) - 1 + len(p.Writes)
	}
	for _, e := range old[:max(0, len(old)+1-keptFiles)] {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > keptTime {
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
	j.Path = filepath.Join(dir, time.Now().UTC().Format("20060102T150405.000000Z")+journalSuffix)
	return j, j.append(os.O_CREATE|os.O_EXCL, lines)
}

// request is the same for a command that is repeated.
func (s *Source) request() string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q", s.Namespaces, s.Prefixes, s.Keys)))
}

// inherit returns the entries of an interrupted run of the same restore. Without them, the undo of the run that
// creates only the namespace would spare that namespace, because it contains the objects of the first run.
func (j *Journal) inherit(p *Plan, dir string, old []os.DirEntry) (entries []entry) {
	earlier := j.interrupted(dir, old)
	if earlier == nil {
		return nil
	}
	hasOwnSnapshot := j.Snapshot != ""
	for _, e := range earlier.entries {
		switch {
		case p.wanted[string(e.Key)] != nil: // this run writes the key again
		case e.Action == Create:
			entries = append(entries, e)
		case hasOwnSnapshot: // which has the value after the reset
			j.Further = earlier.Path
		default:
			j.Snapshot, entries = earlier.Snapshot, append(entries, e)
		}
	}
	return entries
}

// interrupted returns the latest journal of the same request, if it is young and lacks planned writes.
func (j *Journal) interrupted(dir string, old []os.DirEntry) *Journal {
	for _, file := range slices.Backward(old) {
		if info, err := file.Info(); err != nil || time.Since(info.ModTime()) > keptTime {
			continue
		}
		earlier, err := ReadJournal(filepath.Join(dir, file.Name()))
		if err != nil || earlier.Request != j.Request || earlier.ClusterID != j.ClusterID {
			continue
		}
		if len(earlier.entries) >= earlier.Planned {
			return nil
		}
		return earlier
	}
	return nil
}

// append does nothing for a nil journal.
func (j *Journal) append(flags int, lines []any) error {
	if j == nil {
		return nil
	}
	file, err := os.OpenFile(j.Path, os.O_WRONLY|os.O_APPEND|flags, 0o600)
	if err != nil {
		return err
	}
	buffer := bufio.NewWriter(file)
	for _, line := range lines {
		if err == nil {
			err = json.NewEncoder(buffer).Encode(line)
		}
	}
	return errors.Join(cmp.Or(err, buffer.Flush()), file.Sync(), file.Close())
}

// ReadJournal also reads the journal of a restore that was killed.
func ReadJournal(path string) (*Journal, error) {
	fix := fmt.Sprintf("pass the file that the restore has printed; those of the last day and the last %d restores are kept", keptFiles)
	file, err := os.Open(path)
	if err != nil {
		return nil, hint.Add(err, fix)
	}
	defer file.Close()
	j, lines := &Journal{Path: path}, json.NewDecoder(file)
	if lines.Decode(j) != nil || j.Format != journalFormat || !strings.HasSuffix(path, journalSuffix) {
		return nil, hint.Add(fmt.Errorf("%s is not an undo file that this release can read", path), fix)
	}
	for {
		var e entry
		if err := lines.Decode(&e); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return j, nil
		} else if err != nil {
			return nil, hint.Add(fmt.Errorf("%s is damaged: %w", path, err), fix)
		}
		j.entries = append(j.entries, e)
	}
}
