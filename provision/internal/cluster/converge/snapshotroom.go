package converge

import (
	"context"
	_ "embed"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"muster/provision/internal/engine"
	"muster/provision/remote"
)

//go:embed scripts/snapshotroom.sh
var snapshotRoomScript string

const (
	// Snapshots of less than smallSnapshots together are not worth a session on each host.
	smallSnapshots = 16 << 20
	// snapshotRoomLimit is for a network file system that hangs.
	snapshotRoomLimit = 15 * time.Second
)

// warnOfSnapshotRoom warns if a host cannot keep its scheduled snapshots of the present database.
func (s surveyor) warnOfSnapshotRoom(ctx context.Context) error {
	var size int64
	for _, view := range s.Roster.Views {
		size = max(size, view.DBSize)
	}
	b := s.Cluster.Backup
	if b == nil || size*int64(b.Keep) < smallSnapshots {
		return nil
	}
	return s.On(s.Only(func(h *engine.Host) bool { return h.Want.Backup != nil }), func(h *engine.Host) error {
		disk, err := readSnapshotDisk(ctx, h, s.Cluster.Name)
		if err != nil {
			h.Warn(fmt.Sprintf("it is not known whether the scheduled snapshots fit into %s: %v", b.Directory, err))
			return nil
		}
		fitting := disk.fitting(size, b.Recipient != "")
		if fitting >= int64(b.Keep) && fitting >= 2 {
			return nil
		}
		effect := fmt.Sprintf("older ones will be deleted early; set backup.keep to %d, or", fitting)
		if fitting < 2 { // the last snapshot is deleted only after the next is complete
			effect = "they will fail; free disk space, or set"
		}
		h.Warn(fmt.Sprintf("%s has room for %d of the scheduled snapshots, which have %s each, so %s backup.directory to a larger disk",
			b.Directory, fitting, humanize.IBytes(uint64(size)), effect))
		return nil
	})
}

// snapshotDisk is the file system of the scheduled snapshots.
type snapshotDisk struct {
	// room is free, or taken by those snapshots.
	size, room int64
	hasData    bool
}

func readSnapshotDisk(ctx context.Context, h *engine.Host, cluster string) (snapshotDisk, error) {
	ctx, cancel := context.WithTimeout(ctx, h.Remote.Limit(snapshotRoomLimit))
	defer cancel()
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "measure the room for snapshots", Script: snapshotRoomScript,
		Args: []string{h.Want.Backup.Directory.Path, h.Want.Member.DataDir, cluster},
	})
	if err != nil {
		return snapshotDisk{}, err
	}
	return parseSnapshotDisk(result.Stdout)
}

var dfLine = regexp.MustCompile(`(?m) (\d{1,15}) +\d+ +(\d{1,15}) +\S+ +(/.*)$`)

func parseSnapshotDisk(output string) (snapshotDisk, error) {
	disks := dfLine.FindAllStringSubmatch(output, 2)
	if len(disks) < 2 || disks[0][1] == "0" {
		return snapshotDisk{}, fmt.Errorf("df has printed %.100q", output)
	}
	number := func(text string) int64 {
		n, _ := strconv.ParseInt(text, 10, 64) // a line of df is 0
		return n
	}
	disk := snapshotDisk{size: number(disks[0][1]) << 10, room: number(disks[0][2]) << 10, hasData: disks[0][3] == disks[1][3]}
	for line := range strings.SplitSeq(output, "\n") {
		disk.room += number(line)
	}
	return disk, nil
}

// fitting returns how many snapshots of a size musterctl backup keeps; its room.go has the rules.
func (d snapshotDisk) fitting(size int64, encrypted bool) int64 {
	room, reserve := d.room, min(1<<30, d.size/4)
	if encrypted {
		room -= size
	}
	if d.hasData {
		return max(min(room-reserve-size, max(room/2, 2*size)), 0) / size
	}
	return max(room-reserve, 0) / size
}
