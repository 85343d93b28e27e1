package service

import (
	"regexp"
	"slices"
	"strconv"

	"muster/provision/engine"
)

// loadingLine matches what musterd logs while it restores or receives a snapshot, as JSON or as text.
var loadingLine = regexp.MustCompile(`msg"?[:=]"([a-z ]+)".*\bdone-bytes"?[:=](\d+).*\btotal-bytes"?[:=](\d+)`)

// loading follows a member that loads its data.
type loading struct {
	host     *engine.Host
	looked   bool
	line     string // the last one that matched
	activity string
	report   func(done, total int64)
}

// read reports the progress in the last lines of the member's output. The lines of the first call
// may be those of an earlier start.
func (l *loading) read(journal []string) {
	defer func() { l.looked = true }()
	for _, line := range slices.Backward(journal) {
		match := loadingLine.FindStringSubmatch(line)
		if match == nil {
			continue
		}
		if l.looked && line != l.line {
			if match[1] != l.activity {
				l.activity, l.report = match[1], l.host.Progress(match[1])
			}
			done, _ := strconv.ParseInt(match[2], 10, 64) // only digits
			total, _ := strconv.ParseInt(match[3], 10, 64)
			l.report(done, total)
		}
		l.line = line
		return
	}
}
