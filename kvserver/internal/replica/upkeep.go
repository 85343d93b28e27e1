package replica

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/hint"
	"muster/kvserver/internal/base/periodic"
)

const (
	// trailingEntries, unless configured otherwise, and trailingBytes bound the
	// log kept below a snapshot for members that are a little behind, whichever
	// is less.
	trailingEntries = 5000
	trailingBytes   = 256 << 20
	// minTrailing entries are always kept: a checkpoint that is sent ends at an
	// entry of the state machine, which may be a few of raft's own entries
	// below the snapshot, and raft continues behind it.
	minTrailing = 64
	// catchUpBytes bounds the growth of the log while a member gets a snapshot, unless logAllowance is more.
	catchUpBytes   = 2 << 30
	upkeepInterval = 100 * time.Millisecond
)

// upkeep is the periodic maintenance of a member.
type upkeep struct{ *engine }

// interval is upkeepInterval at an election timeout of one second, and longer if the
// election timeout is longer.
func (u *upkeep) interval() time.Duration {
	return min(max(upkeepInterval, u.config.ElectionTimeout/10), u.config.Platform.Interval(10*upkeepInterval))
}

// keepSnapshots takes a snapshot whenever the log has grown enough since the
// last one, and removes a received one that stays incomplete.
func (u *upkeep) keepSnapshots(ctx context.Context, speeds func() peerSpeeds) {
	var bytesAt uint64
	var absent absentees
	for range periodic.Every(ctx.Done(), u.interval()) {
		if err := u.snapshots.ExpirePartial(partialPatience, u.hasRoomToResume); err != nil {
			u.logger.Warn("cannot remove an incomplete snapshot", "error", err)
		}
		recorded := u.snapshots.Index()
		last := u.currentRaft().LastIndex()
		entries := last - min(last, recorded)
		end := logMark{last, u.log.BytesWritten()}
		absent.observe(speeds().peers, end)
		grown := end.bytes - bytesAt
		// Only a snapshot shortens the log, and the disk may be full before the next one is due.
		release := u.log.KeepsForOthers() && u.allowance() == 0 || u.damagedEntry.Load() > recorded
		if entries < u.config.SnapshotEntries && grown < u.config.SnapshotBytes && !release {
			continue
		}
		allowance := u.allowance()
		// Without the entries after its snapshot a member would need another one, and so on.
		if u.transport.MemberCatchesUp() && grown < max(catchUpBytes, allowance) && !release {
			continue
		}
		bytesAt += grown
		u.keepFrom(absent.firstNeeded(end, allowance))
		if err := u.takeSnapshot(entries, grown); err != nil && ctx.Err() == nil {
			u.logger.Warn("cannot take a snapshot; the raft log keeps growing", "error", err)
		}
	}
}

// allowance is 0 if the free disk space is unknown.
func (u *upkeep) allowance() uint64 {
	usage, err := u.disk.GetDiskUsage(filepath.Join(u.config.Dir, "log"))
	if err != nil {
		return 0
	}
	return logAllowance(uint64(u.machine.Space().Size()), usage.AvailBytes)
}

// keepFrom keeps some entries more, because the last ones of a deposed leader can be replaced.
func (u *upkeep) keepFrom(index uint64) {
	first, err := u.log.FirstIndex()
	if err != nil || index < first { // no member needs entries, or the log no longer has them
		u.log.Needed.Store(0)
		return
	}
	u.log.Needed.Store(max(first, index-min(index, minTrailing)))
}

func (u *upkeep) takeSnapshot(entries, grown uint64) error {
	instance := u.currentRaft()
	if err := u.keepTrailing(instance, trailing(u.config.TrailingEntries, entries, grown)); err != nil {
		return fmt.Errorf("set the number of retained raft log entries: %w", err)
	}
	if err := await(u.ctx, instance.Snapshot()); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return err
	}
	return nil
}

func (u *upkeep) keepTrailing(instance *raft.Raft, entries uint64) error {
	u.reloading.Lock()
	defer u.reloading.Unlock()
	settings := instance.ReloadableConfig()
	settings.TrailingLogs = entries
	return instance.ReloadConfig(settings)
}

// trailing turns the byte bound into entries by the recent mean size.
func trailing(most, entries, grown uint64) uint64 {
	if entries == 0 || grown == 0 {
		return most
	}
	return max(minTrailing, min(most, trailingBytes*entries/grown))
}

// watchDisk logs once per incident that the disk does not respond; the transport
// stops acting as the leader in the meantime. If the disk does not recover, the
// member stops, unless it relays. One observation is not enough: after a pause of the process, every
// write in progress is as old as the pause.
func (u *upkeep) watchDisk(ctx context.Context) {
	var reported, stalledBefore bool
	var longestBefore time.Duration
	for next := u.interval(); tick(ctx, next); {
		stalled, now := u.stalled(), time.Now()
		longest := u.diskPending(now)
		if stalled && stalledBefore && !reported {
			u.logger.Error("the disk does not respond", "for", longest)
		}
		if min(longest, longestBefore) > u.config.WriteTimeout && (u.config.Relays == nil || !u.config.Relays()) {
			u.fail(hint.Add(fmt.Errorf("a read or a write to the disk has not ended for %v", longest.Round(time.Second)), "check the disk of %s, then start the member again", u.config.Dir))
			return
		}
		reported, stalledBefore, longestBefore = stalled && stalledBefore, stalled, longest
		if next = periodic.Until(u.interval()); stalled { // after a pause the next beat can be very near
			next = u.interval()
		}
	}
}

// tick waits for d and reports whether ctx is still alive.
func tick(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
