package backups

import (
	"fmt"
	"time"

	"muster/cmd/muster/internal/usage"
)

// TimeFormat is how times are shown and can be written.
const TimeFormat = "2006-01-02 15:04:05"

// ParseTime reads a time, in the time zone of the workstation unless the text has one. An empty
// text is the zero time.
func ParseTime(text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return t, nil
	}
	for _, layout := range []string{TimeFormat, "2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02 15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, text, time.Local); err == nil {
			return t, nil
		}
	}
	return time.Time{}, usage.Error(fmt.Errorf("%q is not a time", text), "write it as 2026-12-18T14:05, or with a time zone: 2026-12-18T14:05:00Z")
}
