package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"syscall"

	"muster/kvserver/hint"
	"muster/provision/snapshot"
)

const (
	// reserve stays free on every disk, or a quarter of a small one.
	reserve = 1 << 30
	// roomInterval is after how many bytes of a snapshot the free space is read again.
	roomInterval = 16 << 20
)

// room keeps scheduled snapshots from filling their disk.
type room struct {
	place   snapshot.Place
	cluster string
	// besideData reports that the member has its data on the same file system.
	besideData bool
	space      func(dir string) (free, size int64, err error)
	out        io.Writer
}

func diskSpace(dir string) (free, size int64, err error) {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(dir, &disk); err != nil {
		return 0, 0, fmt.Errorf("read the free space of %s: %w", dir, err)
	}
	block := uint64(disk.Bsize)
	return int64(disk.Bavail * block), int64(disk.Blocks * block), nil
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

// makeFor deletes the oldest snapshots until the rest of the new one fits. It keeps the newest, and
// deletes none if that would not be enough. Beside the data, the snapshots also take no more space
// than they leave, and leave enough for the member to receive its store again.
func (r room) makeFor(done, total int64) error {
	free, size, err := r.space(r.place.Dir)
	if err != nil {
		return err
	}
	old, err := snapshot.List(r.place.Dir, r.cluster)
	if err != nil {
		return err
	}
	old = slices.DeleteFunc(old, func(m snapshot.Manifest) bool { return !scheduledName.MatchString(m.File) })
	left, floor := free-(total-done), min(reserve, size/4)
	if r.place.Recipient != "" { // the encrypted file is a copy
		left -= total
	}
	if r.besideData {
		floor += total
	}
	taken, keep := total, len(old)
	for _, m := range old {
		taken += m.Size
	}
	for ; keep > 1 && (left < floor || r.besideData && left < taken); keep-- {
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
