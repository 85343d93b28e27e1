package actual

import (
	_ "embed"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"

	"muster/provision/internal/host/desired"
)

// memoryScript prints five fields for each directory that must outlast a reboot: its mount options, its statfs, the
// statfs of each tmpfs, that of each RAM disk, and the size of the memory. It needs the functions of systemScript.
//
//go:embed scripts/memory.sh
var memoryScript string

func certificateDir(want desired.Host) string {
	if i := slices.IndexFunc(want.Files, func(f desired.File) bool { return path.Base(f.Path) == "ca.crt" }); i >= 0 {
		return path.Dir(want.Files[i].Path)
	}
	return path.Dir(want.Paths.Record)
}

// The types of statfs(2).
const (
	tmpfsMagic   = 0x01021994
	ramfsMagic   = 0x858458f6
	overlayMagic = 0x794c7630
)

type statfs struct {
	magic           uint64
	size            struct{ blockSize, blocks, inodes uint64 }
	free, available uint64
}

func parseStatfs(list string) (all []statfs) {
	for text := range strings.SplitSeq(list, ",") {
		var s statfs
		if _, err := fmt.Sscanf(text, "%x %d %d %d %d %d", &s.magic, &s.size.blockSize, &s.size.blocks, &s.size.inodes,
			&s.free, &s.available); err == nil {
			all = append(all, s)
		}
	}
	return all
}

func (s statfs) isMemory() bool { return s.magic == tmpfsMagic || s.magic == ramfsMagic }

// looksLikeTmpfs is for one that is no longer mounted. A tmpfs reserves no blocks, and by default has a block and an
// inode for every second page of the memory. The kernel frees a few more pages while it boots.
func (s statfs) looksLikeTmpfs(memTotal string) bool {
	if s.size.blocks == 0 || s.free != s.available {
		return false
	}
	var kibibytes float64
	_, _ = fmt.Sscanf(memTotal, "MemTotal: %f", &kibibytes) // zero matches nothing
	const tolerance = 0.002
	usual := kibibytes * 1024 / float64(s.size.blockSize) / 2
	return s.size.blocks == s.size.inodes || math.Abs(float64(s.size.inodes)-usual) < tolerance*usual
}

// inMemory judges a line of memoryScript.
//
// An overlay answers statfs with its own type, and with the size of its upper half. That identifies the upper half
// better than the option upperdir, whose path is from the mount namespace of an initramfs or of a container's host.
func inMemory(value string) bool {
	fields := strings.Split(value, "|")
	if len(fields) != 5 {
		return false
	}
	own := parseStatfs(fields[1])
	if len(own) == 0 { // the host's stat lacks -f
		return strings.Contains(fields[0], ",type=tmpfs,") || strings.Contains(fields[0], ",type=ramfs,")
	}
	s, ramDisks := own[0], parseStatfs(fields[3])
	if s.magic != overlayMagic {
		return s.isMemory() || slices.ContainsFunc(ramDisks, func(disk statfs) bool { return disk.magic == s.magic && disk.size == s.size })
	}
	// A disk can be mounted over a tmpfs, and then answers for its mount point.
	uppers := append(slices.DeleteFunc(parseStatfs(fields[2]), func(m statfs) bool { return !m.isMemory() }), ramDisks...)
	return s.looksLikeTmpfs(fields[4]) || slices.ContainsFunc(uppers, func(upper statfs) bool { return upper.size == s.size })
}
