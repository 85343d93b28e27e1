package calendar

import (
	"strings"
	"time"
)

const day = 24 * time.Hour

// shorthands are the names of events, with the longest time between two occurrences.
var shorthands = map[string]time.Duration{
	"minutely": time.Minute, "hourly": time.Hour, "daily": day, "weekly": 7 * day, "monthly": 31 * day, "quarterly": 92 * day,
	"semiannually": 184 * day, "semi-annually": 184 * day, "biannually": 184 * day, "bi-annually": 184 * day,
	"yearly": 366 * day, "annually": 366 * day, "anually": 366 * day,
}

// MaxGap returns a time within which a valid event occurs again, apart from changes of the clock.
// The event may be more frequent. MaxGap is 0 for an event that may not recur, or only after
// years: one with a year or a month, or with both a weekday and a day of the month.
func MaxGap(event string) time.Duration {
	event = withoutZone(strings.TrimSpace(event))
	if gap, found := shorthands[strings.ToLower(event)]; found {
		return gap
	}
	weekdays, rest := cutWeekdays(event)
	date, clock := cutDate(rest)
	everyDate := strings.Trim(date, "*-~") == ""
	at := strings.LastIndexAny(date, "-~")
	everyMonth := at >= 0 && strings.Trim(date[:at], "*-") == ""
	switch {
	case everyDate && weekdays != "":
		return 7 * day
	case everyDate && strings.HasPrefix(clock, "*:"):
		return time.Hour
	case everyDate:
		return day
	case everyMonth && weekdays == "":
		return 61 * day // a month may lack the day
	}
	return 0
}
