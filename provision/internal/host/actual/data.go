package actual

import (
	"cmp"
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"muster/provision/base/section"
	"muster/provision/internal/host/hostdata"
	"muster/provision/onhost/diskroom"
)

// AsideData is data that an operation has moved aside, beside or inside the data directory.
type AsideData struct {
	Path  string
	Bytes int64
}

// GuardFact is the state of the link that keeps a member from starting without its data.
type GuardFact struct {
	// Target is where the link leads; empty when there is none. Wanted is where it should lead
	// once the member has run.
	Target, Wanted string
	// Refuses says that the link leads nowhere, so that the member cannot start.
	Refuses bool
}

//go:embed scripts/paths.sh
var pathFunctions string

var dataFunctions = hostdata.LookFunctions + hostdata.WorkingFunction + hostdata.GuardFunction + pathFunctions

// dataScript tells of the data directory, its disk and the start guard.
var dataScript = strings.NewReplacer(
	"@syncProbes@", syncProbes,
	"@CopyMark@", hostdata.CopyMark,
).Replace(dataSource)

//go:embed scripts/data.sh
var dataSource string

func (p *parser) readMemberFile(s section.Section) {
	p.MemberFile = strings.Join(s.Lines(), "")
	p.Removed = strings.Contains(p.MemberFile, `"removed": true`)
}

// bytesIn reads the output of du -sk, which is empty if the file has vanished.
func bytesIn(s section.Section) int64 {
	size, _, _ := strings.Cut(s.Output, "\t")
	kib, _ := strconv.ParseInt(size, 10, 64)
	return kib << 10
}

func (p *parser) readAside(s section.Section) {
	p.Aside = append(p.Aside, AsideData{Path: s.Subject, Bytes: bytesIn(s)})
}

func (p *parser) readWorking(s section.Section) { p.WorkingBytes += bytesIn(s) }

// readDisks reads the lines of df in the order of gather.sh.
func (p *parser) readDisks(s section.Section) {
	const data, programs, uploads, record, snapshots = 0, 1, 2, 3, 4
	disks := diskroom.ParseDisks(s.Output)
	if len(disks) <= record {
		p.fail(CheckDisks, fmt.Errorf("df has printed %d file systems", len(disks)))
		return
	}
	for name, i := range map[string]int{"data": data, "programs": programs, "uploads": uploads} {
		if disks[i].Mount != "" {
			p.Free[name] = disks[i].Free
		}
	}
	p.DataDiskBytes, p.DataMount = disks[data].Size, disks[data].Mount
	p.Disks = map[string]diskroom.Disk{p.want.Member.DataDir: disks[data], path.Dir(p.want.Paths.Record): disks[record]}
	if b := p.want.Backup; b != nil && len(disks) > snapshots {
		p.Disks[b.Directory.Path] = disks[snapshots]
	}
}

// locateData fails if a member's data seems lost, and a disk that is not mounted could not be told from that.
func (p *parser) locateData() error {
	if p.Failure(CheckDisks) != nil {
		p.DataMount = p.listedMount
	}
	p.DataIsMountPoint = p.DataMount != "" && p.DataMount == p.realPath
	p.findMissingMount(p.planned)
	unknown := p.Failure(checkMounts)
	if p.DataMount == "" {
		unknown = cmp.Or(unknown, p.Failure(CheckDisks))
	}
	if p.Record.ClusterID != "" && (p.Data == DataAbsent || p.Data == DataEmpty) {
		return unknown
	}
	return nil
}

// findMissingMount compares the file system that has the data directory with those that should.
func (f *Facts) findMissingMount(fstab []string) {
	if f.DataMount == "" {
		return
	}
	for _, expected := range slices.Concat(fstab, []string{f.Record.DataMount}) {
		if expected != f.DataMount && strings.HasPrefix(expected, strings.TrimSuffix(f.DataMount, "/")+"/") {
			f.DataUnmounted, f.MissingMount = true, expected
			return
		}
	}
}

// StartRefused reports whether the start guard keeps the member from running. Its unit may be
// running all the same: it tries again and again.
func (f Facts) StartRefused() bool { return f.Guard.Refuses && len(f.Unit.MainPIDs) == 0 }

// MemberRuns reports whether the member runs or is about to.
func (f Facts) MemberRuns() bool { return f.Unit.Running() && !f.StartRefused() }
