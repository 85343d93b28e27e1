package actual

import (
	_ "embed"
	"slices"
	"strconv"
	"strings"

	"muster/provision/internal/host/hostdata"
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

// realPathFunction resolves the links in a path, also if it or their targets do not exist.
const realPathFunction = `real_path() (
	dir=$1 rest=
	for _ in 1 2 3 4 5 6 7 8; do
		while [ -n "$dir" ] && [ ! -e "$dir" ] && [ ! -L "$dir" ]; do rest=/${dir##*/}$rest dir=${dir%/*}; done
		if [ -e "${dir:-/}" ]; then break; fi
		target=$(readlink "$dir")
		case $target in /*) dir=${target%/} ;; *) dir=${dir%/*}/${target%/} ;; esac
	done
	dir=$(readlink -f "${dir:-/}") && printf '%s\n' "${dir%/}$rest" || printf '%s\n' "$1"
) 2>/dev/null
`

// plannedMountsFunction prints the mount points above a path that /etc/fstab or a mount unit of systemd has.
// It resolves only those above $datadir, because the server of another one may hang.
const plannedMountsFunction = `planned_mounts() {
	{ cat /etc/fstab; echo; cat /etc/systemd/system/*.mount | grep '^Where='; } 2>/dev/null | while read -r device point _ options _; do
		case $device,$options, in '#'* | *,noauto,*) continue ;; Where=*) point=${device#Where=} ;; esac
		point=${point%/}
		case $datadir/ in "${point:-none}"/*) point=$(real_path "$point") ;; esac
		case $1/ in "${point:-none}"/*) printf '%s\n' "$point" ;; esac
	done
}
`

// dataScript tells of the data directory, its disk and the start guard.
var dataScript = hostdata.LookFunctions + hostdata.WorkingFunction + hostdata.GuardFunction + realPathFunction + plannedMountsFunction + strings.NewReplacer(
	"@syncProbes@", syncProbes,
	"@CopyMark@", hostdata.CopyMark,
).Replace(dataSource)

//go:embed scripts/data.sh
var dataSource string

// addData takes over a line of dataScript.
func (f *Facts) addData(kind, value string) {
	switch kind {
	case "data":
		f.Data = DataState(value)
	case "sync":
		f.Sync = parseSync(value)
	case "member":
		f.MemberFile += value
		f.Removed = strings.Contains(f.MemberFile, `"removed": true`)
	case "aside":
		name, du, _ := strings.Cut(value, "|")
		size, _, _ := strings.Cut(du, "\t")
		kib, _ := strconv.ParseInt(size, 10, 64) // 0 if du could not tell
		f.Aside = append(f.Aside, AsideData{Path: name, Bytes: kib << 10})
	case "working":
		kib, _ := strconv.ParseInt(value, 10, 64) // 0 if du could not tell
		f.WorkingBytes += kib << 10
	case "etcd data":
		f.EtcdData = true
	case "copy of":
		f.CopyOf = value
	case "mount":
		f.DataMount = value
	case "mount point":
		f.DataIsMountPoint = true
	case "guard":
		f.Guard.Target = value
	case "guard wanted":
		f.Guard.Wanted = value
	case "guard refuses":
		f.Guard.Refuses = true
	}
}

// findMissingMount compares the file system that has the data directory with those that should.
func (f *Facts) findMissingMount(fstab []string) {
	if f.DataMount == "" {
		return // df could not tell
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
