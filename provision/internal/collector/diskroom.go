package collector

import (
	"fmt"
	"maps"
	"slices"

	"github.com/dustin/go-humanize"

	"muster/provision/internal/diagnosis"
	"muster/provision/inventory"
	"muster/provision/onhost/diskroom"
)

// snapshotRoomOf returns nil if the disk of the snapshots is unknown.
func snapshotRoomOf(eviction diskroom.Eviction, b *inventory.Backup, disk, ofData diskroom.Disk) *diagnosis.SnapshotRoom {
	if disk.Size == 0 {
		return nil
	}
	room := diskroom.Room{Free: disk.Free, Floor: disk.Floor(eviction.Below(disk)), Encrypted: b.Recipient != ""}
	if disk.Is(ofData) {
		room.Reserve = disk.Reserve()
	}
	return &diagnosis.SnapshotRoom{Room: room, Dir: b.Directory}
}

// pressureOf returns those of muster's disks that a kubelet watches, each once.
func pressureOf(eviction diskroom.Eviction, disks map[string]diskroom.Disk, h *Host, snapshotBytes int64) (all []diagnosis.Pressure) {
	for _, dir := range slices.Sorted(maps.Keys(disks)) {
		disk := disks[dir]
		limit := eviction.Below(disk)
		if limit == 0 || slices.ContainsFunc(all, func(p diagnosis.Pressure) bool { return p.Disk.Is(disk) }) {
			continue
		}
		p := diagnosis.Pressure{Disk: disk, EvictsBelow: limit}
		if b := h.Want.Backup; b != nil && snapshotBytes > 0 && disks[b.Directory.Path].Is(disk) {
			p.Kept = append(p.Kept, fmt.Sprintf("%s of scheduled snapshots in %s", humanize.IBytes(uint64(snapshotBytes)), b.Directory.Path))
		}
		if data := h.Want.Member.DataDir; disks[data].Is(disk) {
			for _, aside := range h.Facts.Aside {
				p.Kept = append(p.Kept, fmt.Sprintf("%s of old data in %s", humanize.IBytes(uint64(aside.Bytes)), aside.Path))
			}
			p.Kept = append(p.Kept, "the data of the member in "+data)
		}
		all = append(all, p)
	}
	return all
}
