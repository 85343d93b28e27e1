package archive

import (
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

	"muster/kvserver/machine"
	"muster/kvserver/mvcc"
)

// verifyEvery is how often the backup is verified.
const verifyEvery = 24 * time.Hour

// errDiffers is returned for a backup that does not have what the cluster has.
var errDiffers = errors.New("the restored state differs from the cluster")

// verifier restores the newest state of its own series every day and compares it with the data of
// this member. One member of the cluster does this, and none if the archive is encrypted: they
// have no key.
type verifier struct {
	Config
	store Store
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
		wait = 6 * v.Every
		if !v.chosen() {
			continue
		}
		at, err := v.verifyIfDue(ctx)
		switch {
		case ctx.Err() != nil:
		case err != nil:
			// Soon at first: the leader writes again what has vanished from the store.
			retry = min(2*retry, time.Hour)
			wait = retry
			v.Metrics.damaged.Set(1)
			v.Logger.Error("the continuous backup cannot be restored", "from", v.Place.URL, "error", err)
		case !at.IsZero():
			retry = v.Every
			v.Metrics.damaged.Set(0)
			v.Metrics.verified.Set(float64(at.Unix()))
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

// verifyIfDue returns when the archive was last verified.
func (v *verifier) verifyIfDue(ctx context.Context) (time.Time, error) {
	names, err := v.store.List(ctx)
	if err != nil {
		return time.Time{}, nil //nolint:nilerr // the leader reports it
	}
	series, err := ownSeries(v.Source, readSeries(ctx, v.store, names))
	if err != nil || series == nil {
		return time.Time{}, nil //nolint:nilerr // the leader has not begun one, or this member is behind
	}
	last, now, spans := verifiedAt(names, series.name), v.Clock.Now(), series.spans()
	if now.Sub(last) < verifyEvery || len(spans) == 0 {
		return last, nil
	}
	if err := v.checkRoom(); err != nil {
		v.Logger.Warn("the continuous backup is not verified", "reason", err)
		return last, nil
	}
	var restored mvcc.KVHash
	_, err = spans[len(spans)-1].restore(ctx, v.store, time.Time{}, v.Dir, nil, func(m *machine.Machine) (err error) {
		restored, err = m.History().HashKV(ctx, m.Revision())
		return err
	})
	if err != nil {
		return last, err
	}
	own, err := v.Source.Machine().History().HashKV(ctx, restored.Revision)
	if err != nil || own.Compacted != restored.Compacted {
		return last, nil //nolint:nilerr // the history was compacted meanwhile: the next attempt compares again
	}
	if own.Hash != restored.Hash {
		return last, fmt.Errorf("%w at revision %d", errDiffers, restored.Revision)
	}
	return now, markVerified(ctx, v.store, series.name, now)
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
	if need := 4*uint64(max(0, size)) + spareBytes; usage.AvailBytes < need { //nolint:gosec // not negative
		return fmt.Errorf("it needs %d MiB of free disk space, and %d MiB are free", need>>20, usage.AvailBytes>>20)
	}
	return nil
}

const verifiedPrefix = "/verified-"

// verifiedName is the name of the object that records a verification.
func verifiedName(cluster string, at time.Time) string {
	return fmt.Sprintf("%s%s%d", cluster, verifiedPrefix, at.UnixNano())
}

// verifiedAt returns when a series was last verified.
func verifiedAt(names []string, cluster string) time.Time {
	var last time.Time
	for _, name := range names {
		if text, ok := strings.CutPrefix(name, cluster+verifiedPrefix); ok {
			if n, err := strconv.ParseInt(text, 10, 64); err == nil && time.Unix(0, n).After(last) {
				last = time.Unix(0, n)
			}
		}
	}
	return last
}

func markVerified(ctx context.Context, store Store, cluster string, at time.Time) error {
	names, err := store.List(ctx)
	if err != nil {
		return err
	}
	if err := store.Put(ctx, verifiedName(cluster, at), strings.NewReader("verified\n")); err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasPrefix(name, cluster+verifiedPrefix) {
			if err := store.Delete(ctx, name); err != nil {
				return err
			}
		}
	}
	return nil
}
