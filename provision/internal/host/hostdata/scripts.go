package hostdata

import (
	_ "embed"
	"strings"

	"muster/provision/base/section"
	"muster/provision/remote"
)

// LookFunctions are shell functions that change nothing.
//
//	is_data PATH               whether an entry of a data directory exists and is data
//	has_data DIR               whether a data directory has such an entry
//	each_aside DIR COMMAND...  runs a command with each path of the data that was moved aside
//	mount_of PATH              the mount point of the file system that has the path, or would have it
//	is_mount_point DIR         whether that is the directory itself
var LookFunctions = section.Functions + strings.NewReplacer(
	"@CopyMark@", CopyMark,
	"@ReplacedMark@", ReplacedMark,
	"@RestoreMark@", RestoreMark,
	"@SafetySuffix@", SafetySuffix,
	"@SnapshotSuffix@", SnapshotSuffix,
	"@UnpackedSuffix@", UnpackedSuffix,
	"@salvageSuffix@", salvageSuffix,
	"@SalvagedSuffix@", SalvagedSuffix,
).Replace(lookSource)

//go:embed scripts/look.sh
var lookSource string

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
var MoveFunctions = "set -eu\n" + LookFunctions + moveSource

//go:embed scripts/move.sh
var moveSource string

// Move returns the command that moves the data in a directory aside. It does nothing if the copy
// exists, so a new move needs a new name.
func Move(dir, aside string) remote.Command {
	return remote.Command{Label: "rename the data", Functions: MoveFunctions, Script: `put_aside "$1" "$2"`, Args: []string{dir, aside}}
}

// MoveBack returns the command that undoes Move. What the directory has meanwhile is moved to other.
func MoveBack(dir, aside, other string) remote.Command {
	return remote.Command{
		Label: "move the old data back", Functions: MoveFunctions, Script: `bring_back "$1" "$2" "$3"`, Args: []string{dir, aside, other},
	}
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
