package keyusage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

const (
	// restFactor is how much longer than the reading of the sizes the pause after it is.
	restFactor = 10
	// snapshotRest is the shortest pause after a snapshot.
	snapshotRest = time.Minute
	// growthMemory is the time over which repeated reports average the growth.
	growthMemory = 5 * time.Minute
)

// Observer reports on a running cluster, once or repeatedly.
type Observer struct {
	Options
	// Window is the shortest time for which writes are counted.
	Window time.Duration

	sizes        *sizes
	fromSnapshot bool
	due          time.Time // to read the sizes again
	growth       []growth  // newest first
}

// growth is by how many bytes the store has grown in one window.
type growth struct {
	bytes  int64
	window time.Duration
}

// Observe counts the writes on one of the members for the window, and meanwhile reads the sizes.
// Sizes that were expensive to read are used again for a while.
func (o *Observer) Observe(ctx context.Context, members []Member) (*Report, error) {
	c, err := choose(ctx, members)
	if err != nil {
		return nil, err
	}
	defer c.close()
	r, err := o.observe(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.Name, err)
	}
	return r, nil
}

func (o *Observer) observe(parent context.Context, c *connection) (*Report, error) {
	before, err := c.status(parent)
	if err != nil {
		return nil, err
	}
	begun, w, end := time.Now(), newWrites(o.Options), make(chan int64, 1)
	var after *clientv3.StatusResponse
	var incomplete error
	both, ctx := errgroup.WithContext(parent)
	both.Go(func() error {
		incomplete = c.countWrites(ctx, before.Header.Revision, end, w)
		return nil
	})
	var window time.Duration
	both.Go(func() (err error) {
		if err := o.refresh(ctx, c); err != nil {
			return err
		}
		if err := o.await(ctx, begun); err != nil {
			return err
		}
		if after, err = c.status(ctx); err == nil {
			window = time.Since(begun)
			end <- after.Header.Revision
		}
		return err
	})
	if err := both.Wait(); err != nil {
		return nil, err
	}
	if o.layout = o.sizes.layout; !o.layout.Equal(w.layout) && len(w.groups) > 0 { // the writes were put into wrong groups
		return o.observe(parent, c)
	}
	if w.window = window; incomplete != nil {
		w = newWrites(o.Options)
	}
	r := newReport(o.sizes, w)
	r.Source = c.Name
	if incomplete != nil {
		r.Notes = append(r.Notes, fmt.Sprintf("the writes could not be counted: %v; %d revisions were written in %v", incomplete, after.Header.Revision-before.Header.Revision, window.Round(time.Second/10)))
	}
	if after.Leader == 0 {
		r.Notes = append(r.Notes, "this member has no leader, so its data may be out of date")
	}
	if o.fromSnapshot {
		r.Notes = append(r.Notes, "this server does not list the sizes of its keys, so they are from a snapshot, which was copied to a temporary file and deleted")
	}
	r.addQuota(c.Member, o.fromSnapshot && !c.Musterd, after, o.growthPerSecond(growth{grown(before, after, w.bytes), window}))
	if r.Quota != nil {
		r.GrowthLimits = c.growthLimits(parent)
	}
	return r, nil
}

func (o *Observer) refresh(ctx context.Context, c *connection) error {
	if time.Now().Before(o.due) {
		return nil
	}
	s, fromSnapshot, err := c.readSizes(ctx, o.Options, true)
	if err != nil {
		return err
	}
	rest := restFactor * time.Since(s.time)
	if fromSnapshot {
		rest = max(rest, snapshotRest)
	}
	o.sizes, o.fromSnapshot, o.due = s, fromSnapshot, time.Now().Add(rest)
	return nil
}

// await waits for the end of the window.
func (o *Observer) await(ctx context.Context, begun time.Time) error {
	for left := o.Window - time.Since(begun); left > 0; left = o.Window - time.Since(begun) {
		o.tell("counting writes", int64(o.Window-left), int64(o.Window))
		select {
		case <-time.After(min(left, time.Second/10)):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// countWrites counts the writes after a revision, up to the one that it receives from end.
func (c *connection) countWrites(ctx context.Context, seen int64, end <-chan int64, w *writes) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events := c.client.Watch(c.asUser(ctx), "\x00", clientv3.WithFromKey(), clientv3.WithRev(seen+1))
	var last int64 // 0 until it is known
	var late <-chan time.Time
	for last == 0 || seen < last {
		select {
		case last = <-end:
			late = time.After(askTimeout)
		case response, open := <-events:
			if err := response.Err(); err != nil || !open {
				return cmp.Or(err, context.Canceled)
			}
			for _, e := range response.Events {
				if seen = e.Kv.ModRevision; last == 0 || seen <= last {
					w.add(string(e.Kv.Key), len(e.Kv.Value))
				}
			}
		case <-late:
			return fmt.Errorf("they are more than %v late on this connection", askTimeout)
		}
	}
	return nil
}

// grown returns the growth that the writes between two states have caused.
func grown(before, after *clientv3.StatusResponse, written int64) int64 {
	switch bytes := after.DbSizeInUse - before.DbSizeInUse; {
	case after.Header.Revision == before.Header.Revision:
		return 0
	case bytes > 0:
		return bytes
	}
	return written // a compaction has freed space meanwhile
}

func (o *Observer) growthPerSecond(latest growth) float64 {
	var all growth
	o.growth = slices.Insert(o.growth, 0, latest)
	for i, g := range o.growth {
		if all = (growth{all.bytes + g.bytes, all.window + g.window}); all.window >= growthMemory {
			o.growth = o.growth[:i+1]
			break
		}
	}
	return float64(all.bytes) / all.window.Seconds()
}

// addQuota extrapolates the growth. etcd counts its whole file against the quota, and
// fills the free pages in it first.
func (r *Report) addQuota(m Member, etcd bool, status *clientv3.StatusResponse, growthPerSecond float64) {
	q := &Quota{Bytes: cmp.Or(status.DbSizeQuota, m.Quota), UsedBytes: cmp.Or(status.DbSizeInUse, status.DbSize), Alarm: hasNoSpace(status), GrowthPerSecond: growthPerSecond}
	if q.Bytes <= 0 {
		note := "this server has no quota"
		if q.Bytes == 0 {
			note = "this server does not tell its quota; the default of etcd is 2 GiB"
		}
		r.Notes = append(r.Notes, note+", and the database has "+size(status.DbSize))
		if q.Alarm {
			r.Notes = append(r.Notes, "the alarm NOSPACE is raised: writes are refused")
		}
		return
	}
	if q.GrowthPerSecond > 0 {
		q.SecondsUntilFull = new(float64(max(0, q.Bytes-q.UsedBytes)) / q.GrowthPerSecond)
	}
	if free := status.DbSize - q.UsedBytes; etcd {
		if q.UsedBytes = status.DbSize; free > q.Bytes/10 {
			r.Notes = slices.Insert(r.Notes, 0, size(free)+" of the database file are free, but etcd counts them against the quota until it is defragmented")
		}
	}
	r.Quota = q
}

func size(bytes int64) string { return humanize.IBytes(uint64(max(0, bytes))) }

// Sizes returns the report of a running cluster, without waiting for writes.
// Unless maySnapshot, it fails for a server that does not list the sizes of its keys.
func Sizes(ctx context.Context, members []Member, etcdPrefix string, maySnapshot bool) (*Report, error) {
	c, err := choose(ctx, members)
	if err != nil {
		return nil, err
	}
	defer c.close()
	s, _, err := c.readSizes(ctx, Options{EtcdPrefix: etcdPrefix}, maySnapshot)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.Name, err)
	}
	return newReport(s, newWrites(Options{})), nil
}
