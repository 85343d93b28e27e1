package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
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
	// Linearize proves that the member has every acknowledged write; nil to trust Source.Leading.
	Linearize func(context.Context) error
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
	// confirmTimeout is how long a quorum may take to confirm the leader.
	confirmTimeout = 10 * time.Second
	// listEvery is after how many intervals the archive is listed again: objects can vanish.
	listEvery = 6
)

// uploader writes the archive while its member leads.
type uploader struct {
	Config
	store Store
	// next is nil until the archive was read in this term.
	next *position
	// headFails reports that the last attempt to write the head has failed.
	headFails bool
}

// position is how far the archive goes.
type position struct {
	term     uint64
	cluster  string // the series
	last     uint64 // entry
	head     uint64 // the Index of the head, as this member has last read or written it
	attempts int    // since the archive was listed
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
			c.Metrics.missing.Set(0)
			continue
		}
		err := u.attempt(ctx, term, failing)
		if ctx.Err() != nil || errors.Is(err, errDeposed) {
			continue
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

// errDeposed is returned when a quorum does not confirm that the member leads.
var errDeposed = errors.New("this member does not lead")

// attempt brings the archive up to date. After a failure it first lists the store: otherwise the
// leader would export snapshots for a store that is away.
func (u *uploader) attempt(ctx context.Context, term uint64, failed bool) (err error) {
	if failed || u.next == nil || u.next.term != term || u.next.attempts >= listEvery || u.overtaken(ctx) {
		if err := u.find(ctx, term); err != nil {
			return err
		}
	}
	u.next.attempts++
	if applied, _ := u.Source.Machine().Applied(); applied == u.next.last && !u.snapshotDue() {
		return nil
	}
	image, err := u.Source.Machine().Image()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, image.Close()) }()
	return u.write(ctx, image)
}

// overtaken reports whether somebody else has written the head since this member has. That
// happens when the machine was set back with its memory.
func (u *uploader) overtaken(ctx context.Context) bool {
	if applied, _ := u.Source.Machine().Applied(); applied == u.next.last {
		return false
	}
	h := readHead(ctx, u.store, u.next.cluster)
	return h != nil && h.Index != u.next.head
}

func (u *uploader) snapshotDue() bool {
	return u.Clock.Now().Sub(u.next.snapshot) >= snapshotAge || u.next.logged >= snapshotLog
}

// write brings the archive up to an image.
func (u *uploader) write(ctx context.Context, image *machine.Image) error {
	taken, target, gap := u.Clock.Now(), image.Position().Index, u.next.snapshot.IsZero()
	if gap { // no object of a series is ever without its identity
		if err := u.writeHead(ctx, image); err != nil && u.next.last == 0 {
			return err
		}
	}
	for !gap && u.next.last < target {
		logs, err := u.Source.Committed(u.next.last, objectBytes)
		if gap = errors.Is(err, replica.ErrDeleted); gap { // the store was away for long
			break
		}
		if err != nil {
			return err
		}
		if err := u.writeLog(ctx, logs[:min(uint64(len(logs)), target-u.next.last)]); err != nil {
			return err
		}
	}
	due := gap || u.snapshotDue()
	if due {
		if err := u.writeSnapshot(ctx, image, taken); err != nil {
			return err
		}
	}
	// Some stores refuse to overwrite an object. The backup is complete without a new head.
	err := u.writeHead(ctx, image)
	if err != nil && !u.headFails && ctx.Err() == nil {
		u.Logger.Warn("cannot update the head of the continuous backup", "to", u.Place.URL, "error", err)
	}
	u.headFails = err != nil
	if !due {
		return nil
	}
	return u.prune(ctx, u.next.snapshot.Add(-u.Keep))
}

// find reads from the archive which series this member continues, and how far it goes.
func (u *uploader) find(ctx context.Context, term uint64) error {
	names, err := list(ctx, u.store)
	if err != nil {
		return err
	}
	all := readSeries(ctx, u.store, names)
	// After the list, so that the member has everything that an earlier leader has written.
	if err := u.confirm(ctx, term); err != nil {
		return err
	}
	u.reportMissing(all)
	if u.next != nil && u.next.term == term && u.next.unchangedIn(all) {
		u.next.attempts = 0
		return nil
	}
	own, err := ownSeries(u.Source, all)
	if err != nil {
		return err
	}
	next := &position{term: term}
	switch {
	case own != nil:
		next.resume(own)
	case u.next != nil && u.next.term == term && u.next.snapshot.IsZero() && u.next.last == 0:
		next.cluster = u.next.cluster // its first snapshot has failed
	default:
		next.cluster = newSeries(all, clusterName(u.Source), u.Clock.Now())
	}
	u.next = next
	return nil
}

// resume moves the position to the end of what can be restored from a series.
func (p *position) resume(s *series) {
	p.cluster, p.last = s.name, s.tip().last
	if s.head != nil {
		p.head = s.head.Index
	}
	if spans := s.spans(); len(spans) > 0 {
		last := spans[len(spans)-1]
		p.last, p.snapshot = last.Index, last.objects[last.Snapshots-1].time
	}
}

// unchangedIn reports whether the series is as this member has left it.
func (p *position) unchangedIn(all []*series) bool {
	return slices.ContainsFunc(all, func(s *series) bool {
		var now position
		if s.name == p.cluster && s.tip().last == p.last {
			now.resume(s)
		}
		return now.last == p.last && !now.snapshot.IsZero() && (s.head == nil || now.head == p.head)
	})
}

func (u *uploader) confirm(ctx context.Context, term uint64) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	if u.Linearize != nil {
		if err := u.Linearize(ctx); err != nil {
			return fmt.Errorf("%w: %w", errDeposed, err)
		}
	}
	if now, leads := u.Source.Leading(); !leads || now != term {
		return errDeposed
	}
	return nil
}

// reportMissing reports writes that are in the archive and no longer in the cluster.
func (u *uploader) reportMissing(all []*series) {
	var most int64
	var where string
	own := u.Source.Machine().Lineage()
	for _, s := range all {
		if s.head == nil || len(s.objects) == 0 || s.cluster() != clusterName(u.Source) {
			continue
		}
		if n := s.head.missingIn(own); n > most {
			most, where = n, s.name
		}
	}
	u.Metrics.missing.Set(float64(most))
	if most > 0 && u.next == nil {
		u.Logger.Error("the continuous backup has writes that this cluster lacks: its data was set back", "revisions", most, "folder", where,
			"hint", "run muster restore to choose between the two histories")
	}
}

// newSeries returns the name for a further series of a cluster. The time keeps two clusters with
// one ID apart.
func newSeries(all []*series, cluster string, now time.Time) string {
	number := nanoseconds(now) / uint64(time.Millisecond)
	for _, s := range all {
		if other, ok := branchBegin(s.name, cluster); ok {
			number = max(number, other+1)
		}
	}
	return branchName(cluster, number)
}

func (u *uploader) writeHead(ctx context.Context, image *machine.Image) error {
	h := head{Format: headFormat, Lineage: image.Lineage(), Index: u.next.last, Revision: image.Head().Current}
	for _, id := range u.Source.Machine().Replaces() {
		h.Replaces = append(h.Replaces, strconv.FormatUint(id, 16))
	}
	err := h.write(ctx, u.store, u.next.cluster)
	if err == nil {
		u.next.head = h.Index
	}
	return err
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

func (u *uploader) writeSnapshot(ctx context.Context, image *machine.Image, now time.Time) error {
	u.removeAbandoned() // first, because the snapshot may need the space
	at := image.Position()
	if err := u.put(ctx, snapshotName(u.next.cluster, at.Index, at.Term, now), func(w io.Writer) error { return u.Export(ctx, image, w) }); err != nil {
		return err
	}
	u.next.last, u.next.snapshot, u.next.logged = at.Index, now, 0
	return nil
}

// removeAbandoned removes the temporary files of members that were killed during a write.
func (u *uploader) removeAbandoned() {
	if d, ok := u.store.(directory); ok {
		if err := d.removeParts(time.Now().Add(-2 * stuck)); err != nil {
			u.Logger.Warn("cannot delete incomplete files of the continuous backup", "in", u.Place.URL, "error", err)
		}
	}
}
