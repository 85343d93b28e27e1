package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/internal/backup/objectstore"
	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/machine"
)

const (
	// objectBytes is about how many bytes of entries one object has.
	objectBytes = 8 << 20
	// stuckList is how long a list of all objects, or a small object, may take.
	stuckList = 5 * time.Minute
	// confirmTimeout is how long a quorum may take to confirm the leader.
	confirmTimeout = 10 * time.Second
)

// errDeposed is returned when a quorum does not confirm that the member leads.
var errDeposed = errors.New("this member does not lead")

// uploader writes the archive while its member leads.
type uploader struct {
	Config
	store    objectstore.Store
	watchdog objectstore.Watchdog
	// term is that of the last step as the leader.
	term uint64
	// next is nil until the archive was read in this term.
	next *position
	// snapshot and pruning run beside the uploads of the log.
	snapshot job[checksum]
	pruning  job[struct{}]
	// pause keeps a store that refuses or loses snapshots from getting one at every interval.
	pause backoff
	// failure is the result of the last step.
	failure error
	// headFails reports that the last attempt to write the head has failed.
	headFails bool
	// connection has carried the last log to the bucket.
	connection net.Conn
}

func (u *uploader) resign() {
	u.snapshot.stop()
	u.pruning.stop()
	u.next, u.pause, u.failure = nil, backoff{}, nil
	u.Metrics.resign()
}

// attempt brings the archive up to date, and checks from time to time that it can be restored. A thorough
// attempt always checks, and first lists the store: after a failure, the leader would otherwise read its log for
// a store that is away.
func (u *uploader) attempt(ctx context.Context, term uint64, thorough bool) error {
	if thorough || u.next == nil || u.next.term != term || u.next.untilList <= 0 || filepath.IsAbs(u.Place.URL) && u.overtaken(ctx) {
		if err := u.find(ctx, term); err != nil {
			return err
		}
	}
	u.next.untilList--
	defer func() { u.next.justListed = false }()
	began := u.Clock.Now()
	if err := u.confirm(ctx, term); err != nil {
		return err
	}
	finished := u.collectSnapshot(ctx)
	headLost := u.headFails && u.next.justListed // a failed upload may have emptied it
	if applied, _ := u.Source.Machine().Applied(); finished || headLost || applied != u.next.last || len(u.next.chain) == 0 || u.snapshotDue() {
		if err := u.write(ctx); err != nil {
			return err
		}
	}
	if thorough || began.Sub(u.next.checked).Abs() >= u.next.checkPause {
		if err := u.checkChain(ctx); err != nil {
			return err
		}
	}
	if finished || !u.snapshotDue() {
		u.pause = backoff{}
	}
	u.Archived(u.next.last)
	u.Metrics.brokenChain.Store(false)
	u.Metrics.complete.Set(float64(began.Unix()))
	return nil
}

// write brings the archive up to the present state. Later entries wait for the next interval.
func (u *uploader) write(ctx context.Context) (err error) {
	image, err := u.Source.Machine().Image()
	if err != nil {
		return err
	}
	defer func(index uint64) {
		if err != nil && !errors.Is(err, errOvertaken) {
			u.next.tried = max(u.next.tried, index)
		}
	}(image.Position().Index)
	taken, present := u.Clock.Now(), u.headOf(ctx, image)
	if u.next.last == 0 { // no object of a series is ever without its identity
		err = u.writeHead(ctx, present)
	} else {
		err = u.writeLogs(ctx, image.Position().Index)
	}
	if err != nil {
		return errors.Join(err, image.Close())
	}
	err = u.snapshotIfDue(ctx, image, taken)
	// Some stores refuse to overwrite an object. The backup is complete without a new head.
	failed := u.writeHead(ctx, present)
	if failed != nil && !u.headFails && ctx.Err() == nil {
		u.Logger.Warn("cannot update the head of the continuous backup", "to", u.Place.URL, "error", failed)
	}
	u.headFails = failed != nil
	return err
}

// writeLogs writes the entries up to an index, if the raft log still has them.
func (u *uploader) writeLogs(ctx context.Context, target uint64) error {
	ctx, cancel := u.untilOvertaken(ctx)
	defer cancel()
	for p := u.next; p.last < target; {
		if term, leads := u.Source.Leading(); !leads || term != p.term {
			return errDeposed
		}
		logs, err := u.Source.Committed(p.last, objectBytes)
		if errors.Is(err, replica.ErrDeleted) {
			if len(p.chain) > 0 {
				u.Logger.Warn("the continuous backup has a gap: the raft log no longer has the unsent changes", "since", p.chain[len(p.chain)-1].time)
			}
			p.chain = nil
			return nil
		}
		if err != nil {
			return err
		}
		logs = logs[:min(uint64(len(logs)), target-p.last)]
		sum, err := u.putLog(ctx, logs)
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
		sum.Earliest = slices.MinFunc(logs, func(a, b *raft.Log) int { return a.AppendedAt.Compare(b.AppendedAt) }).AppendedAt
		p.extend(sum)
		for _, l := range logs {
			p.logged += int64(len(l.Data))
		}
	}
	return nil
}

// putLog does not repeat an upload whose answer alone was lost: some stores refuse to overwrite an object.
func (u *uploader) putLog(ctx context.Context, logs []*raft.Log) (checksum, error) {
	p, last := u.next, logs[len(logs)-1]
	name := logName(p.series, logs[0].Index, last.Index, last.Term, last.AppendedAt)
	if strings.HasPrefix(p.failed.Name, name) {
		if stored, err := measure(ctx, u.store, p.failed.Name); err == nil && stored.Size > 0 && stored.SHA256 == p.failed.SHA256 {
			return p.failed, nil
		}
	}
	sum, err := u.put(ctx, name, func(_ context.Context, w io.Writer) error { return writeLog(w, logs) })
	if err != nil {
		p.failed = sum
	}
	return sum, err
}

func (u *uploader) headOf(ctx context.Context, image *machine.Image) head {
	h := head{Format: headFormat, Lineage: image.Lineage(), Revision: image.Head().Current, Token: u.Token, Name: u.Name}
	for _, id := range u.Source.Machine().Replaces() {
		h.Replaces = append(h.Replaces, strconv.FormatUint(id, 16))
	}
	var endpoints []string
	for _, m := range u.Source.Machine().Members() {
		if !m.Learner && len(m.ClientURLs) > 0 {
			endpoints = append(endpoints, m.ClientURLs[0])
		}
	}
	h.Endpoints = strings.Join(endpoints, ",")
	// The number is only shown in lists, and the revision may just have been compacted.
	if all, err := u.Source.Machine().Range(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Revision: h.Revision, CountOnly: true}); err == nil {
		h.Keys = &all.Count
	}
	return h
}

func (u *uploader) writeHead(ctx context.Context, h head) error {
	p := u.next
	h.Index = max(p.last, p.head)
	if err := p.sums.writePage(ctx, u.store, p.series, h.Index); err != nil {
		return err
	}
	h.Checksums = p.sums.recent
	if err := writeJSON(ctx, u.store, headName(p.series), h); err != nil {
		return err
	}
	p.head = h.Index
	return nil
}

// put uploads a log or a snapshot. Jobs call it too, so it uses no state of the uploader.
// After a failure the checksum is that of what the store was given.
func (u *uploader) put(ctx context.Context, name string, write func(context.Context, io.Writer) error) (checksum, error) {
	ctx, cancel := context.WithCancel(ctx)
	content := pack(u.Recipient, func(w io.Writer) error { return write(ctx, w) })
	defer content.Close() //nolint:errcheck // it ends the writer
	defer cancel()
	if u.Recipient != nil {
		name += encryptedSuffix
	}
	sent := newSummer()
	err := u.store.Put(ctx, name, io.TeeReader(content, io.MultiWriter(sent, &u.Metrics.sent)))
	sum := sent.checksum(name)
	sum.Recipient = fingerprint(u.Recipient)
	if err != nil {
		return sum, fmt.Errorf("write %s: %w", name, err)
	}
	return sum, nil
}
