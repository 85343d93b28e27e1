package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"syscall"

	"muster/kvserver/hint"
	"muster/provision/base/section"
	"muster/provision/onhost/diskroom"
	"muster/provision/snapshot"
)

// roomInterval is after how many bytes of a snapshot the free space is read again.
const roomInterval = 16 << 20

// room keeps scheduled snapshots from filling their disk.
type room struct {
	place   snapshot.Place
	cluster string
	// besideData reports that the member has its data on the same file system.
	besideData bool
	space      func(dir string) (diskroom.Disk, error)
	limits     diskLimits
	out        io.Writer
}

// diskLimits are the arguments of diskroom.Disk.Target. Without them, only the reserve stays free.
type diskLimits struct {
	percent     int
	evictsBelow int64
}

func diskSpace(dir string) (diskroom.Disk, error) {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(dir, &disk); err != nil {
		return diskroom.Disk{}, fmt.Errorf("read the free space of %s: %w", dir, err)
	}
	bytes := func(blocks uint64) int64 { return int64(blocks * uint64(disk.Bsize)) }
	return diskroom.Disk{Size: bytes(disk.Blocks), Used: bytes(disk.Blocks - disk.Bfree), Free: bytes(disk.Bavail)}, nil
}

// limitsFor reads the settings of the kubelet each time, because the host may have become a node since the unit
// was written. The temporary snapshot of a repair needs only the reserve.
func limitsFor(ctx context.Context, dir string, percent int, temporary bool, warnings io.Writer) (diskLimits, error) {
	if temporary {
		return diskLimits{}, nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return diskLimits{}, fmt.Errorf("create a directory for snapshots: %w", err)
	}
	sections, err := section.RunLocally(ctx, diskroom.KubeletFunctions, diskroom.DiskScript, dir)
	if err = cmp.Or(err, sections.Get("disk").Err); err != nil {
		return diskLimits{}, fmt.Errorf("read the disk of %s: %w", dir, err)
	}
	_, evictsBelow, err := diskroom.ParseDisk(sections)
	if err != nil { // a backup matters more than the exact threshold
		fmt.Fprintf(warnings, "warning: the eviction thresholds of the kubelet are unknown: %v\n", err)
	}
	return diskLimits{percent, evictsBelow}, nil
}

// sameDisk is true in doubt.
func sameDisk(a, b string) bool {
	var first, second syscall.Stat_t
	return syscall.Stat(a, &first) != nil || syscall.Stat(b, &second) != nil || first.Dev == second.Dev
}

// watch returns a snapshot.Place.Progress that calls stop when the rest of a snapshot does not fit.
func (r room) watch(stop func(error)) func(done, total int64) {
	var next int64
	return func(done, total int64) {
		if done < next {
			return
		}
		next = done + roomInterval
		if err := r.makeFor(done, total); err != nil {
			stop(err)
		}
	}
}

// scheduledName spares the snapshots that a person has named.
var scheduledName = regexp.MustCompile(`-\d{8}T\d{6}Z-r\d+\.db(\.age)?$`)

// makeFor deletes the oldest snapshots until the rest of the new one leaves the target free, but keeps the newest.
// It fails, and deletes none, only if the floor cannot stay free. Beside the data, the snapshots also take no more
// space than they leave, and leave enough for the member to receive its store again.
func (r room) makeFor(done, total int64) error {
	disk, err := r.space(r.place.Dir)
	if err != nil {
		return err
	}
	old, err := snapshot.List(r.place.Dir, r.cluster)
	if err != nil {
		return err
	}
	old = slices.DeleteFunc(old, func(m snapshot.Manifest) bool { return !scheduledName.MatchString(m.File) })
	limits := diskroom.Room{Floor: disk.Floor(r.limits.evictsBelow)}
	if r.besideData {
		limits.Reserve = disk.Reserve()
	}
	left, floor := disk.Free-(total-done), limits.MustStay(total)
	if r.place.Recipient != "" { // the encrypted file is a copy
		left -= total
	}
	target := max(floor, disk.Target(r.limits.percent, r.limits.evictsBelow))
	taken, keep := total, len(old)
	for _, m := range old {
		taken += m.Size
	}
	for ; keep > 1 && (left < target || r.besideData && left < taken); keep-- {
		left, taken = left+old[keep-1].Size, taken-old[keep-1].Size
	}
	if left < floor {
		return hint.Add(fmt.Errorf("the snapshot would leave less than %d MiB free in %s", floor>>20, r.place.Dir),
			"free space on that disk, or set backup.directory in the inventory to another one")
	}
	for _, m := range old[keep:] {
		if err := errors.Join(os.Remove(m.Path), os.Remove(m.Path+".json")); err != nil {
			return err
		}
		fmt.Fprintf(r.out, "deleted %s to keep space free\n", m.Path)
	}
	return nil
}
