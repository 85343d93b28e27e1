package hostdata

import "muster/provision/remote"

// LookFunctions are shell functions that change nothing.
//
//	is_data PATH      whether an entry of a data directory exists and is data
//	has_data DIR      whether a data directory has such an entry
//	list_aside DIR    the data that was moved aside, a path on each line
//	mount_of PATH     the mount point of the file system that has the path, or would have it
const LookFunctions = `is_data() {
	case ${1##*/} in
	lost+found | reserve | .muster-sync-probe | ` + CopyMark + ` | *` + ReplacedMark + `* | *` + RestoreMark + `*) return 1 ;;
	*` + SafetySuffix + ` | *` + SnapshotSuffix + ` | *` + UnpackedSuffix + ` | *` + salvageSuffix + ` | *` + SalvagedSuffix + `*) return 1 ;;
	esac
	[ -e "$1" ] || [ -L "$1" ]
}
has_data() (
	for entry in "$1"/* "$1"/.[!.]*; do
		if is_data "$entry"; then exit 0; fi
	done
	exit 1
)
list_aside() (
	for stem in "$1" "$1/${1##*/}"; do
		for copy in "$stem"` + RestoreMark + `* "$stem"` + ReplacedMark + `*; do
			if [ -d "$copy" ]; then printf '%s\n' "$copy"; fi
		done
	done
)
mount_of() (
	dir=$1
	while [ ! -d "$dir" ]; do dir=${dir%/*}; dir=${dir:-/}; done
	df -Pk "$dir" | tail -n 1 | while read -r _ _ _ _ _ point; do printf '%s\n' "$point"; done
)
`

// MoveFunctions are LookFunctions and shell functions that move data. They can be interrupted at
// any point and repeated, and never delete or overwrite anything.
//
//	put_aside DIR COPY          moves the data to COPY, unless a copy of that name exists
//	bring_back DIR COPY OTHER   undoes put_aside; what DIR has meanwhile is put aside as OTHER
//
// Only the last element of COPY and OTHER counts: the copy is beside the directory if that can
// be renamed, and otherwise inside. There the entries are collected in a directory that gets its
// name when it is complete, and counts as data until then. The entries that the start guard
// looks for leave first and return last, so that no member starts with a part of its data.
const MoveFunctions = `set -eu
` + LookFunctions + `keep_unfinished() (
	n=1
	while [ -e "$2-part$n" ]; do n=$((n + 1)); done
	mv -fT "$1" "$2-part$n"
)
put_aside() (
	dir=$1 beside=${1%/*}/${2##*/} inside=$1/${2##*/} moving=$1/.muster-moving
	[ -d "$dir" ] && [ ! -e "$beside" ] && [ ! -e "$inside" ] || exit 0
	# The mv of uutils copies and deletes what it cannot rename.
	if [ ! -e "$moving" ] && [ "$(mount_of "$dir")" != "$(readlink -f "$dir")" ] && mv -fT "$dir" "$beside" 2>/dev/null; then
		sync "${dir%/*}/"
		exit 0
	fi
	has_data "$dir" || exit 0
	for entry in "$moving"/* "$moving"/.[!.]*; do
		# A member has started since an earlier move was interrupted.
		if [ -e "$entry" ] && [ -e "$dir/${entry##*/}" ]; then keep_unfinished "$moving" "$inside"; fi
	done
	mkdir -p -m 0700 "$moving"
	for entry in "$dir/member.json" "$dir/member" "$dir"/* "$dir"/.[!.]*; do
		if [ "$entry" != "$moving" ] && is_data "$entry"; then mv -fT "$entry" "$moving/${entry##*/}"; fi
	done
	sync "$moving"
	mv -fT "$moving" "$inside"
	sync "$dir"
)
bring_back() (
	dir=$1 beside=${1%/*}/${2##*/} inside=$1/${2##*/} moving=$1/.muster-moving
	if [ -d "$beside" ]; then
		put_aside "$dir" "$3"
		mv -fT "$beside" "$dir"
	elif [ -d "$inside" ]; then
		put_aside "$dir" "$3"
		mv -fT "$inside" "$moving"
	fi
	if [ -d "$moving" ]; then
		for entry in "$moving"/.[!.]* "$moving"/*; do
			case ${entry##*/} in member | member.json) continue ;; esac
			move_out "$entry" "$dir"
		done
		move_out "$moving/member" "$dir"
		move_out "$moving/member.json" "$dir"
		rmdir "$moving"
	fi
	if [ -d "$dir" ]; then sync "$dir"; fi
)
move_out() {
	[ -e "$1" ] || [ -L "$1" ] || return 0
	if [ -e "$2/${1##*/}" ]; then
		echo "cannot move $1 back: $2/${1##*/} exists" >&2
		exit 1
	fi
	mv -fT "$1" "$2/${1##*/}"
}
`

// Move returns the command that moves the data in a directory aside. It does nothing if the copy
// exists, so a new move needs a new name.
func Move(dir, aside string) remote.Command {
	return remote.Command{Label: "move the data aside", Functions: MoveFunctions, Script: `put_aside "$1" "$2"`, Args: []string{dir, aside}}
}

// MoveBack returns the command that undoes Move. What the directory has meanwhile is moved to other.
func MoveBack(dir, aside, other string) remote.Command {
	return remote.Command{Label: "move the old data back", Functions: MoveFunctions, Script: `bring_back "$1" "$2" "$3"`, Args: []string{dir, aside, other}}
}

// deleteScript empties a mount point and gives it back to root, whose user is about to be removed.
const deleteScript = `set -eu
for entry in "$1"/* "$1"/.[!.]*; do
	[ "$entry" = "$1/lost+found" ] || rm -rf -- "$entry"
done
chown -R root:root "$1"`

// Delete returns the command that deletes a data directory with everything in it. Of a mount point
// it leaves the directory and lost+found.
func Delete(d Dir) remote.Command {
	c := remote.Command{Label: "remove " + d.Path, Script: `rm -rf -- "$1"`, Args: []string{d.Path}}
	if d.MountPoint {
		c.Script = deleteScript
	}
	return c
}
