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
func diskPressure(c *cluster) (found Findings) {
	for _, h := range c.hosts {
		around, ok := h.Environment.Get()
		if !ok {
			continue
		}
		for _, p := range around.Pressure {
			if p.Disk.Free >= p.EvictsBelow+p.Disk.Size*3/100 {
				continue
			}
			what := fmt.Sprintf("the disk of %s has %s free, and the kubelet evicts pods below %s",
				p.Disk.Mount, bytesText(p.Disk.Free), bytesText(p.EvictsBelow))
			if len(p.Kept) > 0 {
				what += "; muster keeps there " + strings.Join(p.Kept, ", ")
			}
			found = append(found, Finding{
				Where: h.Name, Code: DiskPressure, Warning: true, Needs: DiskSpace, Next: status,
				What: what, Remedy: "delete files that you no longer need, or enlarge the disk",
			})
		}
	}
	return found
}

// snapshotRoom needs room for two snapshots, because the last one is deleted only after the next is complete.
func snapshotRoom(c *cluster) (found Findings) {
	var size int64
	for _, db := range databases(c) {
		size = max(size, db.Counted())
	}
	for _, h := range c.hosts {
		around, ok := h.Environment.Get()
		room := around.SnapshotRoom
		if !ok || room == nil || size == 0 || room.Fitting(size, around.SnapshotBytes) >= 2 {
			continue
		}
		found = append(found, Finding{
			Where: h.Name, Code: NoSnapshotRoom, Warning: true, Needs: DiskSpace, Next: status,
			What: fmt.Sprintf("%s has no room for the scheduled snapshots: each needs %s, the disk has %s free, and %s must stay free",
				room.Dir, bytesText(size), bytesText(room.Free), bytesText(room.MustStay(size))),
			Remedy: "free disk space, or set backup.directory to a larger disk",
		})
	}
	return found
}
