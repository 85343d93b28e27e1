package hostdata

import (
	"path"
	"strings"

	"muster/provision/base/section"
	"muster/provision/remote"
)

// ArchivePrefix begins the name of a directory in which a host assembles a state of the continuous backup.
const ArchivePrefix = "/var/tmp/muster-archive-"

// Kept is data that stays on a host whose data is deleted. Its JSON form is stable.
type Kept struct {
	Host string `json:"host"`
	// Path is a directory, or a pattern of files.
	Path string `json:"path"`
	What string `json:"what"`
	// Delete is the command that deletes it; empty if others may need it.
	Delete string `json:"delete,omitempty"`
}

func (k Kept) String() string {
	if k.Delete == "" {
		return k.Path + " (" + k.What + ")"
	}
	return k.Path + " (" + k.What + "); to delete: " + k.Delete
}

// Arriving returns the name that a file has while package remote writes it.
func Arriving(file string) string { return path.Join(path.Dir(file), ".muster-new-"+path.Base(file)) }

// WorkingFiles returns the places at which an interrupted operation can leave a copy of the data in a directory.
func WorkingFiles(dir string) (paths []string) {
	for _, d := range []Dir{{dir, false}, {dir, true}} {
		snapshot := d.Sibling(SnapshotSuffix)
		arriving := Arriving(snapshot)
		paths = append(paths, snapshot, arriving, arriving+".tmp", d.Sibling(UnpackedSuffix), d.Sibling(salvageSuffix), d.Sibling(SalvagedSuffix), d.Sibling(SalvagedSuffix+".part"))
		paths = append(paths, d.Sibling(SourceSuffix), d.Sibling(RecoverySuffix), d.Sibling(SafetySuffix))
	}
	return paths
}

// WorkingFunction is the shell function each_working DIR COMMAND..., which runs a command for each
// file that a restore keeps between its steps.
const WorkingFunction = `each_working() (
	dir=$1 name=${1##*/}
	shift
	for stem in "$dir" "$dir/$name" "${dir%/*}/.muster-new-$name" "$dir/.muster-new-$name"; do
		for suffix in ` + SnapshotSuffix + ` ` + SnapshotSuffix + `.tmp ` + UnpackedSuffix + ` ` + SourceSuffix + ` ` + RecoverySuffix + `; do
			[ ! -e "$stem$suffix" ] || "$@" "$stem$suffix" || exit
		done
	done
)
`

// RemoveWorking returns the command that deletes those files.
func RemoveWorking(dir string) remote.Command {
	return remote.Command{Label: "remove the temporary files", Functions: WorkingFunction, Script: `each_working "$1" rm -rf --`, Args: []string{dir}}
}

// workingScript also finds the directories of ArchivePrefix. Every user can create such a name, with any text in it.
const workingScript = `for file in "$@"; do
	[ ! -e "$file" ] || section working "$file"
done
for dir in ` + ArchivePrefix + `*; do
	case ${dir#` + ArchivePrefix + `} in *[!A-Z2-7]*) continue ;; esac
	[ "$(if_exists stat -c %u "$dir")" != 0 ] || section working "$dir"
done`

// ListWorking returns the query whose sections have the working files that exist as their subjects.
func ListWorking(candidates []string) remote.Command {
	return remote.Command{Label: "look for working files", Script: workingScript, Args: candidates}
}

// otherScript takes pairs of a directory and the ID of a member.
const otherScript = `is_of() { [ -e "$1/member.json" ] && search -qF -e "\"member\": \"$2\"" "$1/member.json"; }
while [ $# -gt 0 ]; do
	if [ "$(if_exists cat "$1/` + CopyMark + `")" = "$2" ] || is_of "$1" "$2" || is_of "$1/.muster-moving" "$2"; then
		if is_mount_point "$1"; then section mount "$1"; else section directory "$1"; fi
		each_aside "$1" section directory
	elif [ -d "$1/member/snap" ]; then
		section etcd "$1"
	fi
	shift 2
done`

// ListOthers returns the query that examines the directories of an interrupted move. ParseOthers reads its sections.
func ListOthers(dirsAndMembers []string) remote.Command {
	return remote.Command{Label: "look for data in other directories", Functions: LookFunctions, Script: otherScript, Args: dirsAndMembers}
}

// ParseOthers returns the directories that have data of the member, and those with data of an etcd,
// which does not say whose it is.
func ParseOthers(sections section.List) (own []Dir, unknown []string) {
	for _, s := range sections.Named("mount", "directory") {
		own = append(own, Dir{s.Subject, s.Name == "mount"})
	}
	return own, sections.Named("etcd").Subjects()
}

// MovedFrom returns the ID of the member in the name of replaced data, and the directories that the
// data can have come from. The ID is empty for any other name.
func MovedFrom(aside string) (member string, dirs []string) {
	dir, suffix, ok := strings.CutLast(aside, ReplacedMark)
	if !ok {
		return "", nil
	}
	member, _, _ = strings.Cut(suffix, "-")
	if dirs = []string{dir}; path.Base(path.Dir(aside)) == path.Base(dir) {
		dirs = append(dirs, path.Dir(aside))
	}
	return member, dirs
}

// Outlook is what the removal of hosts means for their cluster.
type Outlook struct {
	// Removal lists what is removed, by machine.
	Removal map[string][]string
	// Serves says that a member on these hosts has a leader, and Copy that the cluster is a copy, as in a drill.
	Serves, Copy bool
	// Silent says that a member runs on these hosts and does not answer, so that it may serve.
	Silent bool
	// Elsewhere says that the cluster has members on other hosts.
	Elsewhere bool
	// Members counts those on these hosts, and Voters those of them that vote. Others counts the remaining
	// voters, and Working those of them that are known to work. All are 0 if the member list cannot be read.
	Members, Voters, Others, Working int
	// APIServers are the machines on which the files of a kube-apiserver change.
	APIServers []string
}
