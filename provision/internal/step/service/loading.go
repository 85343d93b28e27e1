package service

import (
	"slices"

	"muster/provision/base/meter"
	"muster/provision/internal/engine"
)

// loading follows a member that loads its data.
type loading struct {
	host   *engine.Host
	looked bool
	line   string // the last one that matched
	log    meter.Log
}

// read reports the progress in the last lines of the member's output. The lines of the first call
// may be those of an earlier start.
func (l *loading) read(journal []string) {
	defer func() { l.looked = true }()
	for _, line := range slices.Backward(journal) {
		if !meter.Line.MatchString(line) {
			continue
		}
		if l.looked && line != l.line {
			l.log.Begin = l.host.Progress
			l.log.Read(line)
		}
		l.line = line
		return
	}
}
