package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/internal/backup/objectstore"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/mvcc"
)

// verifyEvery is how often the backup is verified.
const verifyEvery = 24 * time.Hour

// errDiffers is returned for a backup that does not have what the cluster has.
var errDiffers = errors.New("the restored state differs from the cluster")

// verifier restores the newest state of its own series every day and compares it with the data of
// this member. One member of the cluster does this. Members have no key for an encrypted archive,
// so there it compares the objects with their checksums.
type verifier struct {
	Config
	store Store
	// own is taken before a restore, because a compaction during it changes the hash. It is kept until the backup has its entry.
	own *ownState
}

// ownState is the hash of this member's keys at an entry.
type ownState struct {
	index uint64
	hash  mvcc.KVHash
}

func (v *verifier) run(ctx context.Context) {
	if err := os.RemoveAll(v.Dir); err != nil { // the member was killed during a verification
		v.Logger.Warn("cannot delete the data of an interrupted verification", "error", err)
	}
	for wait, retry := v.Every, v.Every; ; {
		select {
		case <-ctx.Done():
			return
		case <-v.Clock.After(wait):
		}
		wait = listEvery * v.Every
		if !v.chosen() {
			v.Metrics.failedVerification.Store(false)
			v.Metrics.postponed.Store(nil)
			continue
		}
		names, all, err := survey(ctx, v.store)
		if err != nil { // the leader reports it
			continue
		}
		wait = time.Duration(urgentPace.pause(len(names))) * v.Every
		awaited := v.own
		at, err := v.verifyIfDue(ctx, names, all)
		switch {
		case ctx.Err() != nil, errors.Is(err, objectstore.ErrUnavailable):
		case err != nil:
			// Soon at first: the leader writes again what has vanished from the store.
			retry = min(2*retry, time.Hour)
			wait = retry
			v.Metrics.failedVerification.Store(true)
			v.Logger.Error("the continuous backup cannot be restored", "from", v.Place.URL, "error", err)
		case v.own != nil && v.own != awaited:
			wait = 2 * v.Every // before the next snapshot passes that entry
		case !at.IsZero():
			retry = v.Every
			wait = max(v.Every, min(time.Duration(routinePace.pause(len(names)))*v.Every, v.Clock.Until(at.Add(verifyEvery))))
			v.Metrics.failedVerification.Store(false)
			v.Metrics.postponed.Store(nil)
			v.Metrics.noteVerified(at)
		}
	}
}

// chosen reports whether this member verifies: the voter with the lowest ID.
func (v *verifier) chosen() bool {
	var voters []uint64
	for _, m := range v.Source.Machine().Members() {
		if !m.Learner {
			voters = append(voters, m.ID)
		}
	}
	return len(voters) > 0 && slices.Min(voters) == v.Source.Member()
}

// verifyIfDue returns when the archive was last verified; zero if it cannot be verified now.
func (v *verifier) verifyIfDue(ctx context.Context, names []string, all []*series) (time.Time, error) {
	series, err := ownSeries(v.Source, all)
	if err != nil || series == nil {
		return time.Time{}, nil //nolint:nilerr // the leader has not begun one, or this member is behind
	}
	now, spans := v.Clock.Now(), series.spans()
	if len(spans) == 0 || spans[len(spans)-1].Broken { // the leader reports and repairs it
		return time.Time{}, nil
	}
	last, newest := verifiedAt(names, series.name, now), spans[len(spans)-1]
	if now.Sub(last) < verifyEvery {
		return last, nil
	}
	v.Metrics.noteVerified(last)
	var equal bool
	chain := newest.leadingTo(time.Time{})
	if slices.ContainsFunc(chain, object.encrypted) {
		equal, err = v.compareChecksums(ctx, names, series, chain)
	} else {
		equal, err = v.verifyState(ctx, names, series, chain)
	}
	if !equal {
		return time.Time{}, err
	}
	return now, markVerified(ctx, v.store, names, series.name, now)
}

// verifyState also fails for a damaged object that the restore can do without, unless a failed upload has left it.
func (v *verifier) verifyState(ctx context.Context, names []string, s *series, chain []object) (bool, error) {
	if v.own == nil || v.own.index < chain[0].last {
		var err error
		if v.own, err = v.hashOwn(ctx); err != nil {
			v.postpone(ctx, err)
			return false, nil
		}
	}
	own := *v.own
	if !slices.ContainsFunc(chain, func(o object) bool { return o.last >= own.index }) {
		return false, nil
	}
	v.own = nil
	if own.index < chain[0].last {
		v.postpone(ctx, errors.New("this member is behind its newest snapshot"))
		return false, nil
	}
	r := newReading(v.store, []*series{s}, Point{}, nil)
	equal, err := v.compareState(ctx, r, own)
	if err != nil || r.damage != nil {
		_, cause := v.compareChecksums(ctx, names, s, chain) // it marks the object for the leader
		err = cmp.Or(cause, err)
	}
	return equal && err == nil, err
}

func (v *verifier) hashOwn(ctx context.Context) (*ownState, error) {
	for m := v.Source.Machine(); ctx.Err() == nil; {
		image, err := m.Image()
		if err != nil {
			return nil, err
		}
		index, head := image.Position().Index, image.Head()
		if err := image.Close(); err != nil {
			return nil, err
		}
		hash, err := m.History().HashAt(ctx, head.Current)
		switch {
		case errors.Is(err, mvcc.ErrCompacted), errors.Is(err, mvcc.ErrFutureRev): // a commit came in between
		case err != nil:
			return nil, err
		case hash.Compacted == head.Compacted:
			return &ownState{index, hash}, nil
		}
	}
	return nil, ctx.Err()
}

func (v *verifier) postpone(ctx context.Context, reason error) {
	if ctx.Err() == nil {
		v.Logger.Warn("the continuous backup is not verified", "reason", reason)
		v.Metrics.postponed.Store(&reason)
	}
}

// compareChecksums is false without an error if the snapshot has no checksum yet.
func (v *verifier) compareChecksums(ctx context.Context, names []string, s *series, chain []object) (bool, error) {
	sums, err := readChecksums(ctx, v.store, names, s, chain)
	if err != nil {
		return false, err
	}
	if _, known := sums.byName[chain[0].name]; !known {
		return false, nil
	}
	known := slices.DeleteFunc(namesOf(chain), func(name string) bool { return sums.byName[name].Name == "" }) // the head follows the newest log
	store := readAhead(ctx, v.store, known)
	defer store.close()
	for _, name := range known {
		if err := sums.byName[name].compare(ctx, store); err != nil {
			return false, err
		}
	}
	return true, nil
}

// compareState is false without an error if a later attempt has to compare again.
func (v *verifier) compareState(ctx context.Context, r *reading, own ownState) (bool, error) {
	if err := v.checkRoom(); err != nil {
		v.postpone(ctx, err)
		return false, nil
	}
	var restored mvcc.KVHash
	r.pass = own.index
	r.passing = func(m *machine.Machine) (err error) {
		restored, err = m.History().HashAt(ctx, 0)
		return err
	}
	_, err := r.restore(ctx, v.Dir, func(*machine.Machine) error { return nil })
	switch {
	case err != nil:
		return false, err
	case restored.Revision == 0:
		v.postpone(ctx, fmt.Errorf("no readable object has entry %d", own.index))
		return false, nil
	case restored.Hash != own.hash.Hash || restored.Revision != own.hash.Revision:
		return false, fmt.Errorf("%w at revision %d", errDiffers, own.hash.Revision)
	}
	return true, nil
}

// spareBytes stay free while the archive is restored on the disk of the member.
const spareBytes = 1 << 30

// checkRoom makes sure that a verification does not fill the disk. A restore has the data about
// three times at most.
func (v *verifier) checkRoom() error {
	usage, err := vfs.Default.GetDiskUsage(filepath.Dir(v.Dir))
	if err != nil {
		return err
	}
	size := v.Source.Machine().Space().Size()
	if need := 4*uint64(max(0, size)) + spareBytes; usage.AvailBytes < need {
		return fmt.Errorf("it needs %d MiB of free disk space, and %d MiB are free", need>>20, usage.AvailBytes>>20)
	}
	return nil
}

const verifiedPrefix = "/verified-"

// verifiedName is the name of the object that records a verification.
func verifiedName(cluster string, at time.Time) string {
	return fmt.Sprintf("%s%s%d", cluster, verifiedPrefix, at.UnixNano())
}

// verifiedAt returns when a series was last verified. Times in the future do not count.
func verifiedAt(names []string, cluster string, now time.Time) time.Time {
	var last time.Time
	for _, name := range names {
		if text, ok := strings.CutPrefix(name, cluster+verifiedPrefix); ok {
			if n, err := strconv.ParseInt(text, 10, 64); err == nil && time.Unix(0, n).After(last) && time.Unix(0, n).Before(now.Add(futureSlack)) {
				last = time.Unix(0, n)
			}
		}
	}
	return last
}

func markVerified(ctx context.Context, store Store, names []string, cluster string, at time.Time) error {
	if err := store.Put(ctx, verifiedName(cluster, at), strings.NewReader("verified\n")); err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasPrefix(name, cluster+verifiedPrefix) {
			_ = store.Delete(ctx, name) // the leader reports keys that may not delete
		}
	}
	return nil
}
