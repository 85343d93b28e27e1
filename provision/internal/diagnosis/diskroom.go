package diagnosis

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"

	"muster/provision/onhost/diskroom"
)

// SnapshotRoom is the directory of the scheduled snapshots.
type SnapshotRoom struct {
	diskroom.Room
	Dir string
}

// Pressure is a disk on which muster has files, and which a kubelet watches.
type Pressure struct {
	Disk        diskroom.Disk
	EvictsBelow int64
	// Kept describes what muster has there.
	Kept []string `json:",omitzero"`
}

func bytesText(n int64) string { return humanize.IBytes(uint64(n)) }

// diskPressure warns 3% of the disk before the kubelet evicts. A host deletes its older snapshots before that.
func (d *diagnosis) diskPressure() {
	for _, h := range d.hosts {
		for _, p := range h.Surroundings.Pressure {
			if p.Disk.Free >= p.EvictsBelow+p.Disk.Size*3/100 {
				continue
			}
			what := fmt.Sprintf("the disk of %s has %s free, and the kubelet evicts pods below %s",
				p.Disk.Mount, bytesText(p.Disk.Free), bytesText(p.EvictsBelow))
			if len(p.Kept) > 0 {
				what += "; muster keeps there " + strings.Join(p.Kept, ", ")
			}
			d.add(Finding{
				Where: h.Name, Code: DiskPressure, Warning: true, Needs: DiskSpace, Next: status,
				What: what, Remedy: "delete files that you no longer need, or enlarge the disk",
			})
		}
	}
}

// snapshotRoom needs room for two snapshots, because the last one is deleted only after the next is complete.
func (d *diagnosis) snapshotRoom() {
	var size int64
	for _, h := range d.hosts {
		size = max(size, h.Member.InUse, h.Member.FileSize)
	}
	for _, h := range d.only(func(h host) bool { return size > 0 && h.Surroundings.SnapshotRoom != nil }) {
		room := h.Surroundings.SnapshotRoom
		_, isFull := d.found.With(DiskFull, SystemDiskFull).About(h.Name)
		if isFull || room.Fitting(size, h.Surroundings.SnapshotBytes) >= 2 {
			continue
		}
		d.add(Finding{
			Where: h.Name, Code: NoSnapshotRoom, Warning: true, Needs: DiskSpace, Next: status,
			What: fmt.Sprintf("%s has no room for the scheduled snapshots: each needs %s, the disk has %s free, and %s must stay free",
				room.Dir, bytesText(size), bytesText(room.Free), bytesText(room.MustStay(size))),
			Remedy: "free disk space, or set backup.directory to a larger disk",
		})
	}
}
