package datasource

import (
	"fmt"

	"muster/provision/internal/engine"
	"muster/provision/internal/step/preflight"
)

// CheckRoom refuses a host that lacks the space for new data. The working files of an earlier run count as
// free, because this run uses or replaces them.
func CheckRoom(e *preflight.Exam, activity string, need int64) {
	free, known := e.Facts.Free["data"]
	if need -= e.Facts.WorkingBytes; known && free < need {
		text := "%d MiB are free for %s, but %s needs %d MiB in addition to the old data"
		e.Problem(fmt.Sprintf(text, free>>20, e.Want.Member.DataDir, activity, need>>20), "free disk space")
	}
}

// sparedBytes is the free space at which work beside a member gives up: three times that at which musterd raises its alarm.
func sparedBytes(h *engine.Host) int64 {
	const alarmBytes, alarmShare = 128 << 20, 64
	if disk := h.Facts.DataDiskBytes; disk > 0 {
		return 3 * min(alarmBytes, disk/alarmShare)
	}
	return 3 * alarmBytes
}
