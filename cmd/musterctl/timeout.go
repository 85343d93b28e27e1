package main

import (
	"fmt"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// unitPatience is the timeout of musterd-backup.service.
const unitPatience = time.Hour

// extendTimeout returns a snapshot.Place.Progress that calls next, and lets systemd count the timeout of the unit from
// the last progress. The time so far is added, because checking and encrypting the file report none.
func extendTimeout(next func(done, total int64)) func(done, total int64) {
	began, told := time.Now(), time.Time{}
	return func(done, total int64) {
		if time.Since(told) > time.Minute {
			told = time.Now()
			// Without this message the fixed timeout remains.
			_, _ = daemon.SdNotify(false, fmt.Sprint("EXTEND_TIMEOUT_USEC=", (unitPatience+told.Sub(began)).Microseconds()))
		}
		next(done, total)
	}
}
