package backups

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/xhit/go-str2duration/v2"

	"muster/cmd/muster/internal/usage"
)

const (
	// TimeFormat shows a time of the workstation, and ZonedFormat one that may be used elsewhere.
	TimeFormat  = "2006-01-02 15:04:05"
	ZonedFormat = TimeFormat + "Z07:00"
)

// clockLayouts also read a fraction of a second.
var clockLayouts = []string{TimeFormat, "2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02 15:04", "2006-01-02T15", "20060102T150405", "20060102T1504"}

// ParseTime reads a time, in the time zone of the workstation unless the text has one. An empty
// text is the zero time.
func ParseTime(text string) (time.Time, error) { return parseTime(text, time.Now()) }

func parseTime(given string, now time.Time) (time.Time, error) {
	if given == "" {
		return time.Time{}, nil
	}
	text := normalized(given)
	if ago, ok := relative(text); ok {
		return now.Add(-ago), nil
	}
	text = strings.NewReplacer("UTC", "Z", "GMT", "Z").Replace(text)
	for _, layout := range append(clockLayouts, time.DateOnly) {
		for _, zone := range []string{"Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " Z07"} {
			if t, err := time.Parse(layout+zone, text); err == nil && layout != time.DateOnly {
				return t, nil
			}
		}
		if wall, err := time.Parse(layout, text); err == nil {
			return inZone(wall, now.Location())
		}
	}
	return time.Time{}, usage.Error(fmt.Errorf("%q is %w", given, ErrNoTime), `write it as 2026-12-18T14:05, with a time zone as 2026-12-18T14:05+01:00, or as "10m ago"`)
}

// ErrNoTime is wrapped for a text that has none of the forms of a time.
var ErrNoTime = errors.New("not a time")

func normalized(text string) string { return strings.ToUpper(strings.Join(strings.Fields(text), " ")) }

var unitWord = regexp.MustCompile(`(?:(S)EC(?:OND)?|(M)IN(?:UTE)?|(H)OUR|(D)AY|(W)EEK)S?| `)

// relative returns how long ago a text such as "10M AGO" or "2 HOURS AGO" is.
func relative(text string) (time.Duration, bool) {
	amount, ok := strings.CutSuffix(text, " AGO")
	if !ok {
		return 0, text == "NOW"
	}
	ago, err := str2duration.ParseDuration(strings.ToLower(unitWord.ReplaceAllString(amount, "$1$2$3$4$5")))
	return ago, err == nil && ago >= 0
}

// inZone returns the one moment at which the clocks of a zone show a time, which is given in UTC.
func inZone(wall time.Time, zone *time.Location) (time.Time, error) {
	var found []time.Time
	for _, days := range []int{-1, 1} {
		_, offset := wall.AddDate(0, 0, days).In(zone).Zone()
		t := wall.Add(-time.Duration(offset) * time.Second).In(zone)
		if _, actual := t.Zone(); actual == offset {
			found = append(found, t)
		}
	}
	switch {
	case len(found) == 0:
		return time.Time{}, usage.Error(fmt.Errorf("%s does not exist in this time zone: the clocks were put forward", wall.Format(TimeFormat)), "write the time with its zone, such as "+wall.Format(time.RFC3339))
	case !found[0].Equal(found[len(found)-1]):
		return time.Time{}, usage.Error(fmt.Errorf("%s occurs twice in this time zone: the clocks were put back", wall.Format(TimeFormat)),
			fmt.Sprintf("write %s for the first one, or %s for the second", found[0].Format(time.RFC3339Nano), found[1].Format(time.RFC3339Nano)))
	}
	return found[0], nil
}
