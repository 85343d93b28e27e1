package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"filippo.io/age"
	"github.com/hashicorp/raft"
	"github.com/jonboulle/clockwork"

	"muster/kvserver/machine"
	"muster/kvserver/replica"
)

// Source is the member that writes the archive.
type Source interface {
	Cluster() uint64
	Member() uint64
	Leading() (term uint64, ok bool)
	Committed(after uint64, bytes int) ([]*raft.Log, error)
	Machine() *machine.Machine
}

// Config says what is archived.
type Config struct {
	Place  Place
	Source Source
	// Export writes the state of an image as an etcd snapshot.
	Export func(ctx context.Context, image *machine.Image, to io.Writer) error
	// Every is how often new entries are written.
	Every time.Duration
	// Keep is how long the archive reaches back.
	Keep time.Duration
	// Dir is a directory for the data that is restored to verify the archive. It is created
	// and deleted.
	Dir string
	// Recipient encrypts the objects; nil for no encryption.
	Recipient age.Recipient
	Metrics   *Metrics
	Clock     clockwork.Clock
	Logger    *slog.Logger
}

const (
	// objectBytes is about how many bytes of entries one object has.
	objectBytes = 8 << 20
	// snapshotAge and snapshotLog are after how much time, and how many bytes of entries,
	// the next snapshot is written. A restore reads one snapshot and the entries behind it.
	snapshotAge = 24 * time.Hour
	snapshotLog = 256 << 20
	// stuck is how long one object may take to be written.
	stuck = 30 * time.Minute
	// stuckList is how long a list of all objects may take.
	stuckList = 5 * time.Minute
)

// uploader writes the archive while its member leads.
type uploader struct {
	Config
	store Store
	// next is nil until the archive was read in this term.
	next *position
}

// position is how far the archive goes.
type position struct {
	term     uint64
	cluster  string // or a branch of its history
	last     uint64 // entry
	snapshot time.Time
	logged   int // bytes of entries since the snapshot, as far as this member has written them
}

// Run writes the archive until the context ends. What fails is repeated.
func Run(ctx context.Context, c Config) error {
	store, err := c.Place.Open()
	if err != nil {
		return err
	}
	if c.Recipient == nil {
		var verifying sync.WaitGroup
		defer verifying.Wait()
		verifying.Go(func() { (&verifier{c, store}).run(ctx) })
	}
	u := &uploader{Config: c, store: store}
	failing := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.Clock.After(c.Every):
		}
		term, leads := c.Source.Leading()
		if !leads {
			u.next = nil
			continue
		}
		err := u.attempt(ctx, term, failing)
		if ctx.Err() != nil {
			continue // the loop ends
		}
		switch {
		case err != nil:
			c.Metrics.failures.Inc()
			if !failing {
				c.Logger.Warn("the continuous backup is behind; retrying", "to", c.Place.URL, "error", err)
			}
		case failing:
			c.Logger.Info("the continuous backup is complete again", "to", c.Place.URL)
		}
		if failing = err != nil; !failing {
			c.Metrics.complete.Set(float64(c.Clock.Now().Unix()))
		}
	}
}

// clusterName is the name of the cluster in the archive.
func clusterName(s Source) string { return strconv.FormatUint(s.Cluster(), 16) }

// attempt is write. After a failure it first checks whether the store answers: otherwise the leader
// would export snapshots for a store that is away. Without a position, write itself begins with a list.
func (u *uploader) attempt(ctx context.Context, term uint64, failed bool) error {
	if failed && u.next != nil {
		if _, err := u.list(ctx); err != nil {
			return err
		}
	}
	return u.write(ctx, term)
}

// list returns the names of all objects. A store that stops answering must not keep the uploader from
// trying again.
func (u *uploader) list(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, stuckList)
	defer cancel()
	names, err := u.store.List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the backup: %w", err)
	}
	return names, nil
}

// write brings the archive up to date.
func (u *uploader) write(ctx context.Context, term uint64) error {
	if u.next == nil || u.next.term != term {
		next, err := u.find(ctx, term)
		if err != nil {
			return err
		}
		u.next = next
	}
	if u.next.snapshot.IsZero() {
		return u.begin(ctx)
	}
	for {
		logs, err := u.Source.Committed(u.next.last, objectBytes)
		if errors.Is(err, replica.ErrDeleted) { // the store was away for long
			return u.begin(ctx)
		}
		if err != nil {
			return err
		}
		if len(logs) == 0 {
			break
		}
		if err := u.writeLog(ctx, logs); err != nil {
			return err
		}
	}
	if u.Clock.Now().Sub(u.next.snapshot) >= snapshotAge || u.next.logged >= snapshotLog {
		_, err := u.writeSnapshot(ctx)
		return err
	}
	return nil
}

// find reads from the archive how far it goes.
func (u *uploader) find(ctx context.Context, term uint64) (*position, error) {
	names, err := u.list(ctx)
	if err != nil {
		return nil, err
	}
	objects := parseObjects(names)
	next := &position{term: term, cluster: newestBranch(objects, clusterName(u.Source))}
	for _, s := range spans(objects) {
		if s.Cluster == next.cluster {
			next.last = max(next.last, s.Index)
		}
	}
	lastTerm := uint64(0)
	for _, o := range objects {
		if o.cluster != next.cluster {
			continue
		}
		if o.last == next.last {
			lastTerm = o.term
		}
		if o.snapshot && o.time.After(next.snapshot) {
			next.snapshot = o.time
		}
	}
	if next.last == 0 {
		return next, nil
	}
	continues, err := u.has(next.last, lastTerm)
	if err == nil && !continues {
		next = &position{term: term, cluster: branchName(clusterName(u.Source), term)}
	}
	return next, err
}

// newestBranch returns the branch of a cluster that began last.
func newestBranch(objects []object, cluster string) string {
	newest, last := cluster, uint64(0)
	for _, o := range objects {
		if began, ok := branchBegin(o.cluster, cluster); ok && began > last {
			newest, last = o.cluster, began
		}
	}
	return newest
}

// has reports whether the raft log of this member has an entry. The leader has applied every
// entry that was committed, so that its history is another one if it does not.
func (u *uploader) has(index, term uint64) (bool, error) {
	logs, err := u.Source.Committed(index-1, 1)
	if errors.Is(err, replica.ErrDeleted) {
		return false, nil
	}
	return len(logs) > 0 && logs[0].Term == term, err
}

func (u *uploader) put(ctx context.Context, name string, write func(io.Writer) error) error {
	ctx, cancel := context.WithTimeout(ctx, stuck)
	defer cancel()
	content := pack(u.Recipient, write)
	defer content.Close() //nolint:errcheck // it ends the writer
	if u.Recipient != nil {
		name += encryptedSuffix
	}
	if err := u.store.Put(ctx, name, content); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

func (u *uploader) writeLog(ctx context.Context, logs []*raft.Log) error {
	first, last := logs[0], logs[len(logs)-1]
	if err := u.put(ctx, logName(u.next.cluster, first.Index, last.Index, last.Term, last.AppendedAt), func(w io.Writer) error { return writeLog(w, logs) }); err != nil {
		return err
	}
	u.next.last = last.Index
	for _, l := range logs {
		u.next.logged += len(l.Data)
	}
	return nil
}

// begin writes a snapshot behind which the log goes on, whatever was written before.
func (u *uploader) begin(ctx context.Context) error {
	index, err := u.writeSnapshot(ctx)
	if err == nil {
		u.next.last = index
	}
	return err
}

func (u *uploader) writeSnapshot(ctx context.Context) (index uint64, err error) {
	u.removeAbandoned() // first, because the snapshot may need the space
	image, err := u.Source.Machine().Image()
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, image.Close()) }()
	now, at := u.Clock.Now(), image.Position()
	if err := u.put(ctx, snapshotName(u.next.cluster, at.Index, at.Term, now), func(w io.Writer) error { return u.Export(ctx, image, w) }); err != nil {
		return 0, err
	}
	u.next.snapshot, u.next.logged = now, 0
	return at.Index, u.prune(ctx, now.Add(-u.Keep))
}

// removeAbandoned removes the temporary files of members that were killed during a write.
func (u *uploader) removeAbandoned() {
	if d, ok := u.store.(directory); ok {
		if err := d.removeParts(time.Now().Add(-2 * stuck)); err != nil {
			u.Logger.Warn("cannot delete incomplete files of the continuous backup", "in", u.Place.URL, "error", err)
		}
	}
}

// prune deletes what only states before a time need.
func (u *uploader) prune(ctx context.Context, before time.Time) error {
	names, err := u.list(ctx)
	if err != nil {
		return err
	}
	for _, o := range outdated(parseObjects(names), before) {
		if err := u.store.Delete(ctx, o.name); err != nil {
			return fmt.Errorf("delete %s: %w", o.name, err)
		}
	}
	return nil
}

// keepStopped is how much longer the backup of a cluster is kept that writes nothing any more. It
// may be needed after a restore from it.
const keepStopped = 7 * 24 * time.Hour

// outdated returns the objects that no state since a time needs. A cluster that has written
// nothing for long before goes as a whole.
func outdated(objects []object, since time.Time) []object {
	base, newest := map[string]uint64{}, map[string]time.Time{}
	for _, o := range objects {
		if o.snapshot && !o.time.After(since) {
			base[o.cluster] = o.last
		}
		if o.time.After(newest[o.cluster]) {
			newest[o.cluster] = o.time
		}
	}
	var old []object
	for _, o := range objects {
		if newest[o.cluster].Before(since.Add(-keepStopped)) || o.last < base[o.cluster] || !o.snapshot && o.last == base[o.cluster] {
			old = append(old, o)
		}
	}
	return old
}
