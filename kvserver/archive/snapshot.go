package archive

import (
	"context"
	"errors"
	"io"
	"time"

	"muster/kvserver/hint"
	"muster/kvserver/internal/store/machine"
)

const (
	// snapshotAge and snapshotLog are after how much time, and how many bytes of entries,
	// the next snapshot is written. A restore reads one snapshot and the entries behind it.
	snapshotAge = 24 * time.Hour
	snapshotLog = 256 << 20
	// snapshotsInReach lets a backup that reaches back less than some days be pruned in time.
	snapshotsInReach = 4
	// abandonedAge is the age at which an unfinished upload is that of a killed member.
	abandonedAge = time.Hour
	// tidyTimeout keeps a store that never lists such uploads from preventing every snapshot.
	tidyTimeout = 15 * time.Second
)

var errPaused = errors.New("the last snapshot has failed, and the next one is not due yet")

// snapshotDue is also true for a last snapshot in the future, which a wrong clock has dated.
func (u *uploader) snapshotDue() bool {
	period := min(snapshotAge, max(u.Keep/snapshotsInReach, listEvery*u.Every))
	now, last := u.Clock.Now(), u.next.chain[0].time
	dayHasNone := u.KeepDaily > 0 && now.UTC().Format(time.DateOnly) != last.UTC().Format(time.DateOnly)
	return now.Sub(last).Abs() >= period || dayHasNone ||
		u.next.logged >= max(snapshotLog, u.Source.Machine().Space().Size())
}

// snapshotIfDue starts a snapshot of the image, and closes the image. It waits for the snapshot
// only if nothing can be restored without it.
func (u *uploader) snapshotIfDue(ctx context.Context, image *machine.Image, taken time.Time) error {
	needed := len(u.next.chain) == 0
	if !needed && (u.snapshot.running() || !u.snapshotDue() || !u.pause.over()) {
		return image.Close()
	}
	u.snapshot.stop()
	if needed && !u.pause.over() {
		return errors.Join(errPaused, image.Close())
	}
	name := snapshotName(u.next.series, image.Position().Index, image.Position().Term, taken)
	u.snapshot.start(ctx, func(ctx context.Context) (sum checksum, err error) {
		err = u.inBackground(ctx, "a snapshot", func(ctx context.Context) error {
			sum, err = u.putSnapshot(ctx, name, image)
			return err
		})
		return sum, errors.Join(err, image.Close())
	})
	if needed {
		defer context.AfterFunc(ctx, u.snapshot.cancel)()
		return u.awaitSnapshot(ctx)
	}
	return nil
}

func (u *uploader) putSnapshot(ctx context.Context, name string, image *machine.Image) (checksum, error) {
	// First, because the snapshot may need the space.
	tidying, cancel := context.WithTimeout(ctx, tidyTimeout)
	defer cancel()
	if err := u.store.RemoveUnfinished(tidying, time.Now().Add(-abandonedAge), isOwnName); err != nil && ctx.Err() == nil {
		u.Logger.Warn("cannot remove unfinished uploads of the continuous backup", "in", u.Place.URL, "error", err, "hint", hint.Of(err))
	}
	sum, err := u.put(ctx, name, func(ctx context.Context, w io.Writer) error { return u.Export(ctx, image, w) })
	if err != nil && ctx.Err() == nil {
		// A full store may have kept a part, which would keep it full. No other upload has this name.
		_ = u.store.Delete(ctx, sum.Name) // a restore passes over it
	}
	return sum, err
}

// collectSnapshot reports whether a snapshot was added to the chain.
func (u *uploader) collectSnapshot(ctx context.Context) bool {
	if !u.snapshot.finished() {
		return false
	}
	err := u.awaitSnapshot(ctx)
	if err != nil && ctx.Err() == nil {
		u.Metrics.snapshotFailed.Set(1)
		u.Logger.Warn("cannot write a new snapshot to the continuous backup; retrying", "error", err, "hint", hint.Of(err))
	}
	return err == nil
}

func (u *uploader) awaitSnapshot(ctx context.Context) error {
	sum, err := u.snapshot.wait()
	if err != nil {
		return err
	}
	u.Metrics.snapshotFailed.Set(0)
	u.next.extend(sum)
	series := u.next.series
	u.pruning.stop()
	u.pruning.start(ctx, func(ctx context.Context) (struct{}, error) {
		u.pruneAndReport(ctx, series, sum.Name)
		return struct{}{}, nil
	})
	return nil
}
