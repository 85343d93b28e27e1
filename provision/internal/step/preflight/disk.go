package preflight

import (
	"fmt"

	"muster/provision/internal/diagnosis"
)

// Mounted refuses a host on which the disk of the data is missing. New data would fill the disk
// below the mount point, and be hidden when the right one is mounted.
func Mounted(e *Exam) error {
	if f := e.Facts; f.DataUnmounted {
		e.coded(diagnosis.DiskUnmounted, fmt.Sprintf("the disk of %s is not mounted at %s", e.Want.Member.DataDir, f.MissingMount),
			fmt.Sprintf("mount it, or a new disk; to do without one, remove %s from /etc/fstab or the mount units, and dataMount from %s", f.MissingMount, e.Want.Paths.Record))
	}
	return nil
}
