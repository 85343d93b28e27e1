// Package hostdata has the paths and the scripts for what a member keeps on its host: the data
// directory, the start guard, and the image in the store of the container runtime.
package hostdata

import (
	"path"
	"slices"
	"strconv"
)

// A data directory that is a mount point cannot be renamed, and the disk beside it is another one.
// What is otherwise beside the directory is inside it then, under the same name.

// The marks in the names of data that was moved aside.
const (
	// ReplacedMark is followed by the ID of the member.
	ReplacedMark = ".replaced-"
	// RestoreMark is followed by the time in TimeFormat.
	RestoreMark = ".before-restore-"
	TimeFormat  = "20060102T150405.000Z"
)

// The suffixes of temporary files, which are not data.
const (
	// SnapshotSuffix is that of the snapshot that is being restored.
	SnapshotSuffix = ".restore.db"
	// UnpackedSuffix is that of the data that was created from the snapshot.
	UnpackedSuffix = ".restoring"
	// SourceSuffix is that of the directory in which a host makes the snapshot for a restore.
	SourceSuffix = ".source" + UnpackedSuffix
	// RecoverySuffix is that of the file which shows that a recovery has begun to stop the members.
	RecoverySuffix = ".recovery" + UnpackedSuffix
	// SafetySuffix is that of the directory with the snapshot from before the last change of members, or restore.
	SafetySuffix = ".before-repair"
	// SalvagedSuffix is that of the snapshot that musterd salvage saves.
	SalvagedSuffix = salvageSuffix + ".db"
	// salvageSuffix is that of the copy that musterd salvage works on.
	salvageSuffix = ".salvage"
)

// Staged is where musterd looks for the store or the snapshot that it begins with.
func Staged(dir string) string { return path.Join(dir, "restore") }

// Dir is a data directory on a host.
type Dir struct {
	Path       string
	MountPoint bool
}

// Sibling returns the path on the disk of the data that has the name of the directory and a
// suffix.
func (d Dir) Sibling(suffix string) string {
	if d.MountPoint {
		return path.Join(d.Path, path.Base(d.Path)+suffix)
	}
	return d.Path + suffix
}

// Unused is Sibling with a number behind the suffix if one of the taken paths has that name.
func (d Dir) Unused(suffix string, taken []string) string {
	name := d.Sibling(suffix)
	sameName := func(other string) bool { return path.Base(other) == path.Base(name) }
	for n := 2; slices.ContainsFunc(taken, sameName); n++ {
		name = d.Sibling(suffix + "-" + strconv.Itoa(n))
	}
	return name
}
