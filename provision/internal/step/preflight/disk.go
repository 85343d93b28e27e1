package preflight

import (
	"fmt"

	"muster/provision/internal/diagnosis"
)

// Mounted refuses a host on which the disk of the data is missing. New data would fill the disk
// below the mount point, and be hidden when the right one is mounted.
func Mounted(e *Exam) error {
	if f := e.Facts; f.DataUnmounted {
		unmounted := diagnosis.UnmountedDisk(e.Name, e.Want.Member.DataDir, f.MissingMount)
		unmounted.Remedy += fmt.Sprintf("; to do without one, remove %s from /etc/fstab or the mount units, and dataMount from %s",
			f.MissingMount, e.Want.Paths.Record)
		e.Found(unmounted)
	}
	return nil
}
