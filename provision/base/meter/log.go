package meter

import (
	"regexp"
	"strconv"
	"strings"
)

// Line matches what musterd logs during a pass, as JSON or as text.
var Line = regexp.MustCompile(`msg"?[:=]"([a-z ]+)".*\bdone-bytes"?[:=](\d+).*\btotal-bytes"?[:=](\d+)`)

// Log is a writer that follows the passes in a log.
type Log struct {
	Begin func(what string) func(done, total int64)

	unended, activity string
	tell              func(done, total int64)
}

func (l *Log) Write(p []byte) (int, error) {
	lines := strings.Split(l.unended+string(p), "\n")
	l.unended = lines[len(lines)-1]
	for _, line := range lines[:len(lines)-1] {
		l.Read(line)
	}
	return len(p), nil
}

// Read takes one line.
func (l *Log) Read(line string) {
	match := Line.FindStringSubmatch(line)
	if match == nil {
		return
	}
	if match[1] != l.activity {
		l.activity, l.tell = match[1], l.Begin(match[1])
	}
	done, _ := strconv.ParseInt(match[2], 10, 64) // only digits
	total, _ := strconv.ParseInt(match[3], 10, 64)
	l.tell(done, total)
}

// Without returns the other lines of a log.
func Without(log string) string {
	var others strings.Builder
	for line := range strings.Lines(log) {
		if !Line.MatchString(line) {
			others.WriteString(line)
		}
	}
	return others.String()
}
