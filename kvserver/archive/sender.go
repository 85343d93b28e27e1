package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"time"

	"muster/kvserver/hint"
	"muster/kvserver/internal/backup/objectstore"
	"muster/kvserver/report"
)

const (
	// keptSnapshots stay in a periodic series, however old they are.
	keptSnapshots = 3
	// sendPause is how long the location may move no byte.
	sendPause = time.Minute
	// The back-off doubles with each failed upload. It begins with the time after which systemd repeats the sender anyway.
	firstBackoff, longestBackoff = 30 * time.Second, time.Hour
)

// Sender sends the scheduled snapshot of an etcd to a place. Every host has one, and they agree through the place.
type Sender struct {
	Place Place
	// Keep is the retention. Hosts whose snapshots are less than Window apart send only one of them.
	Keep, Window time.Duration
	// KeepDaily and KeepMonthly are as in Retention.
	KeepDaily, KeepMonthly int
	// Name, Token, Replaces and Endpoints are as in the head of a series.
	Name, Token         string
	Replaces, Endpoints []string
	// Revision returns that of the cluster, with a linearizable read.
	Revision func(context.Context) (int64, error)
	// Progress is called while bytes move.
	Progress func()
}

// Scheduled is a snapshot in etcd's format that a host has saved.
type Scheduled struct {
	// ClusterID and MemberID are hexadecimal.
	ClusterID, MemberID  string
	Time                 time.Time
	Revision, Keys, Size int64
	Encrypted            bool
	Content              io.Reader
}

// Send returns what the place has afterwards, or why that is not the snapshot. last is the previous result on this host.
// During the back-off after a failed upload of the same snapshot, it sends no request and returns last.
func (s Sender) Send(ctx context.Context, snapshot Scheduled, last report.Sent) report.Sent {
	wait := time.Until(last.RetryAt) // longer than any back-off if the clock was wrong
	if last.Tried.Equal(snapshot.Time) && wait > 0 && wait <= longestBackoff {
		return last
	}
	run := sending{Sender: s, snapshot: snapshot, lastOwn: last.Own}
	run.result = report.Sent{ClusterID: snapshot.ClusterID, Tried: snapshot.Time, At: time.Now().UTC()}
	if last.ClusterID == snapshot.ClusterID { // a place that does not answer still has it
		run.result.Newest, run.result.Revision = last.Newest, last.Revision
	}
	var err error
	if run.store, err = s.Place.open(""); err == nil {
		err = run.send(ctx)
	}
	if err != nil {
		run.result.Error, run.result.Hint, run.result.Own = err.Error(), hint.Of(err), last.Own
		if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) { // the store advises a restart, which only a member needs
			run.result.Hint = "mount the file system that all hosts share at " + s.Place.URL + ", and make it writable for the user of the member"
		}
		// A failure before the upload costs one request, so the snapshot leaves the host as soon as the location is back.
		if run.result.FailedUploads = last.FailedUploads; run.tried != "" {
			run.result.FailedUploads++
			run.result.RetryAt = time.Now().UTC().Add(uploadBackoff(run.result.FailedUploads))
		}
	}
	return run.result
}

func uploadBackoff(failedUploads int) time.Duration {
	pause := firstBackoff
	for ; failedUploads > 1 && pause < longestBackoff; failedUploads-- {
		pause *= 2
	}
	return min(pause, longestBackoff)
}

// Look corrects the last result by what the place lists now: somebody may have deleted objects, or changed the keys.
func (s Sender) Look(ctx context.Context, last report.Sent) report.Sent {
	run := sending{Sender: s}
	var l listing
	var err error
	if run.store, err = s.Place.open(""); err == nil {
		l, err = run.list(ctx, last.ClusterID+".")
	}
	if err != nil {
		last.Unlisted, last.Hint = err.Error(), cmp.Or(last.Hint, hint.Of(err))
		return last
	}
	var newest object
	if all, _ := l.periodicSeries(); len(all) > 0 {
		newest = all[len(all)-1].tip()
	}
	// A newer snapshot may be ahead of the revision that the caller has read. The result of its host has it.
	if int64(newest.last) <= last.Revision {
		last.Newest, last.Revision = newest.time, int64(newest.last)
	}
	return last
}

// sending is one run of a Sender.
type sending struct {
	Sender
	store    objectstore.Store
	snapshot Scheduled
	lastOwn  string
	result   report.Sent
	// parts are the incomplete objects in the last list.
	parts []object
	// tried is the object of this upload.
	tried string
}

func (r *sending) send(ctx context.Context) error {
	own, err := r.findSeries(ctx)
	if err == nil {
		err = watched(ctx, func(ctx context.Context) error { return r.checkOwner(ctx, own.name) })
	}
	if err != nil {
		return err
	}
	describe := func(ctx context.Context) error { return r.describe(ctx, own) }
	if r.isSent(own) {
		return watched(ctx, describe) // an earlier attempt may have left the snapshot without a head
	}
	undescribed := watched(ctx, describe)
	err = r.upload(ctx, own.name)
	// Also after a failure: the retention may make room in a full location.
	if failed := watched(ctx, func(ctx context.Context) error { return r.prune(ctx, own.name) }); failed != nil {
		r.result.Warning = failed.Error()
	}
	return cmp.Or(err, undescribed)
}

func watched(ctx context.Context, work func(context.Context) error) error {
	return (&objectstore.Watchdog{Pause: sendPause}).Run(ctx, func(error) {}, work)
}

// findSeries returns the series of this history, which may be empty. The ID of a cluster repeats if that is
// created again or rolled back. Such a cluster is behind the newest snapshot, and begins another series.
func (r *sending) findSeries(ctx context.Context) (*series, error) {
	var l listing
	err := watched(ctx, func(ctx context.Context) (err error) {
		l, err = r.list(ctx, r.snapshot.ClusterID+".")
		return err
	})
	if err != nil {
		return nil, err
	}
	own := &series{name: branchName(r.snapshot.ClusterID, 1)}
	all, parts := l.periodicSeries()
	if r.parts = parts; len(all) > 0 {
		own = all[len(all)-1]
	}
	revision, err := r.Revision(ctx) // after the list, so that no snapshot of this history is ahead of it
	if err != nil {
		return nil, fmt.Errorf("read the revision of the cluster: %w", err)
	}
	if int64(own.tip().last) > revision {
		own = &series{name: branchName(r.snapshot.ClusterID, own.number()+1)}
	}
	r.result.Newest, r.result.Revision = own.tip().time, int64(own.tip().last)
	return own, nil
}

func (r *sending) list(ctx context.Context, prefix string) (listing, error) {
	l := listing{store: r.store, entries: map[string]objectstore.Entry{}}
	found, err := entries(ctx, r.store, prefix, "")
	for _, e := range found {
		l.names, l.entries[e.Name] = append(l.names, e.Name), e
	}
	return l, err
}

// isSent reports whether the location has a snapshot of this period, or of a later one. A second snapshot
// of the same host is the wish of an operator.
func (r *sending) isSent(own *series) bool {
	newest := own.tip()
	if newest.name == "" || newest.encrypted() != r.snapshot.Encrypted {
		return false
	}
	ahead := newest.time.Sub(r.snapshot.Time)
	if newest.name == r.lastOwn {
		if isThisOne := ahead >= 0 && int64(newest.last) == r.snapshot.Revision; isThisOne {
			r.result.Own = newest.name
		}
		return r.result.Own != ""
	}
	// A host with a wrong clock has left a snapshot of the future, and later ones have more writes.
	return ahead.Abs() < r.Window || ahead > 0 && int64(newest.last) > r.snapshot.Revision
}

func (r *sending) upload(ctx context.Context, series string) error {
	snapshot := r.snapshot
	nameAt := func(at time.Time) string {
		return periodicObject(series, at, snapshot.Revision, snapshot.Size, snapshot.Encrypted)
	}
	// Some stores keep the part of a failed upload, and refuse to replace it.
	for slices.ContainsFunc(r.parts, func(o object) bool { return o.name == nameAt(snapshot.Time) }) {
		snapshot.Time = snapshot.Time.Add(time.Second)
	}
	name := nameAt(snapshot.Time)
	r.tried = name
	err := watched(ctx, func(ctx context.Context) error {
		return r.store.Put(ctx, name, reporting{snapshot.Content, r.Progress})
	})
	if err != nil { // prune removes what the location has kept
		return fmt.Errorf("write %s: %w", name, err)
	}
	own, err := r.findSeries(ctx)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(own.objects, func(o object) bool { return o.name == name }) {
		cause := fmt.Errorf("the location has accepted %s, but does not list it with its whole size", name)
		return hint.Add(cause, "check the free space of the backup location")
	}
	r.result.Own = name
	return nil
}

// describe writes the head. It keeps the replaced clusters, of which a host that has joined later knows nothing.
// Only a series without a head is an error, because some stores never replace an object.
func (r *sending) describe(ctx context.Context, own *series) error {
	name := own.name + "/" + periodicHead
	earlier, err := readHeadAt(ctx, r.store, name)
	if err != nil || earlier != nil && r.isSent(own) {
		return err
	}
	h := head{Format: headFormat, Revision: r.snapshot.Revision, Keys: &r.snapshot.Keys, Token: r.Token, Replaces: r.Replaces}
	h.Name, h.Endpoints = r.Name, strings.Join(r.Endpoints, ",")
	if earlier != nil && len(h.Replaces) == 0 {
		h.Replaces = earlier.Replaces
	}
	err = writeJSON(ctx, r.store, name, h)
	if err == nil {
		return nil
	}
	// The keys may also lack the right to read it.
	if listed, _ := entries(ctx, r.store, name, ""); len(listed) > 0 {
		return nil
	}
	return err
}

// prune deletes the old snapshots of one series, and what failed uploads have left there.
func (r *sending) prune(ctx context.Context, series string) error {
	var clock objectstore.Clock
	l, err := r.list(clock.In(ctx), series+"/")
	if err != nil {
		return err
	}
	// One wrong clock must not delete anything, so that of the location has to agree.
	storeTime := clock.Now()
	for _, e := range l.entries {
		if e.Modified.After(storeTime) {
			storeTime = e.Modified
		}
	}
	all, parts := l.periodicSeries()
	// Some stores list an object while another host still sends it.
	old := slices.DeleteFunc(parts, func(o object) bool {
		return o.name != r.tried && !l.isOlder(o, abandonedAge, r.snapshot.Time, storeTime)
	})
	for _, s := range all {
		old = append(old, Retention{r.Keep, r.KeepDaily, r.KeepMonthly}.ofPeriodic(l, s, r.snapshot.Time, storeTime)...)
	}
	for _, o := range old {
		if err := r.store.Delete(ctx, o.name); err != nil {
			return fmt.Errorf("delete %s: %w", o.name, err)
		}
	}
	isOwn := func(name string) bool { return strings.HasPrefix(name, series+"/") && periodicName.MatchString(name) }
	if err := r.store.RemoveUnfinished(ctx, r.snapshot.Time.Add(-abandonedUpload), isOwn); err != nil {
		return fmt.Errorf("remove the unfinished uploads: %w", err)
	}
	return nil
}

func (l listing) isOlder(o object, age time.Duration, now, storeTime time.Time) bool {
	return now.Sub(o.time) > age && (storeTime.IsZero() || storeTime.Sub(l.entries[o.name].Modified) > age)
}

// ofPeriodic returns the snapshots to delete.
func (r Retention) ofPeriodic(l listing, s *series, now, storeTime time.Time) (old []object) {
	var all []candidate
	for i, o := range s.objects {
		expired := i < len(s.objects)-keptSnapshots && l.isOlder(o, r.Keep, now, storeTime)
		all = append(all, candidate{o, l.entries[o.name].Modified, expired, true})
	}
	kept := r.kept(all, now)
	for _, c := range all {
		if c.expired && !kept[c.name] {
			old = append(old, c.object)
		}
	}
	return old
}

// abandonedUpload is longer than abandonedAge, because a large snapshot can take hours on a slow link.
const abandonedUpload = 24 * time.Hour

// reporting calls progress for each read.
type reporting struct {
	io.Reader
	progress func()
}

func (r reporting) Read(p []byte) (int, error) {
	r.progress()
	return r.Reader.Read(p)
}
