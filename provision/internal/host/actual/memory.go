package actual

import (
	_ "embed"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"

	"muster/provision/base/section"
	"muster/provision/internal/host/desired"
)

// memoryScript prints the size of the memory, the statfs of each tmpfs and RAM disk, and the mount options and the statfs of each
// directory that must outlast a reboot. It needs the functions of systemScript.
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

func statfsIn(lines section.Section) (all []statfs) {
	for _, text := range lines.Lines() {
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

// memory is what a host has in its memory.
type memory struct {
	// total is the line of /proc/meminfo.
	total           string
	tmpfs, ramDisks []statfs
}

func (p *parser) readStoredOn(s section.Section) {
	switch inMemory := p.memory.holds(s); s.Subject {
	case "data":
		p.Restrictions.Data.InMemory = inMemory
	case "certificates":
		p.Restrictions.CertificatesInMemory = inMemory
	case "record":
		p.Restrictions.RecordInMemory = inMemory
	}
}

// holds judges the mount options and the statfs of a directory.
//
// An overlay answers statfs with its own type, and with the size of its upper half. That identifies the upper half
// better than the option upperdir, whose path is from the mount namespace of an initramfs or of a container's host.
func (m memory) holds(dir section.Section) bool {
	own := statfsIn(dir)
	if len(own) == 0 { // the host's stat lacks some of the directives
		return strings.Contains(dir.Output, ",type=tmpfs,") || strings.Contains(dir.Output, ",type=ramfs,")
	}
	s := own[0]
	if s.magic != overlayMagic {
		return s.isMemory() || slices.ContainsFunc(m.ramDisks, func(disk statfs) bool { return disk.magic == s.magic && disk.size == s.size })
	}
	// A disk can be mounted over a tmpfs, and then answers for its mount point.
	uppers := append(slices.DeleteFunc(slices.Clone(m.tmpfs), func(t statfs) bool { return !t.isMemory() }), m.ramDisks...)
	return s.looksLikeTmpfs(m.total) || slices.ContainsFunc(uppers, func(upper statfs) bool { return upper.size == s.size })
}
