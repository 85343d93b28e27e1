// Package calendar checks calendar events of systemd (systemd.time(7)) on machines without
// systemd.
package calendar

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // the workstation may have no time zones
)

// Valid reports whether systemd accepts a text as the value of OnCalendar= in a timer.
func Valid(event string) bool {
	event = withoutZone(strings.TrimSpace(event))
	if _, found := shorthands[strings.ToLower(event)]; found {
		return true
	}
	if unixTime.MatchString(event) {
		return true
	}
	days, rest := cutWeekdays(event)
	if days != "" && !validWeekdays(days) {
		return false
	}
	date, clock := cutDate(rest)
	return event != "" && (date == "" || validDate(date)) && (clock == "" || validClock(clock))
}

var unixTime = regexp.MustCompile(`^@[0-9]{1,15}$`)

// withoutZone removes a time zone from the end. An abbreviation that is not the name of a
// zone, such as CEST, is valid only on hosts in that zone, and stays.
func withoutZone(event string) string {
	rest, zone, ok := strings.CutLast(event, " ")
	if !ok {
		return event
	}
	if _, err := time.LoadLocation(zone); err != nil && !strings.EqualFold(zone, "UTC") || zone == "" || zone == "Local" {
		return event
	}
	return rest
}

// cutWeekdays returns the first word if it starts with a letter, and what follows it.
func cutWeekdays(event string) (days, rest string) {
	if event == "" || !isLetter(event[0]) {
		return "", event
	}
	days, rest, _ = strings.Cut(event, " ")
	return days, strings.TrimLeft(rest, " ")
}

func isLetter(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' }

// validWeekdays checks days and ranges of days, separated by commas.
func validWeekdays(text string) bool {
	for list := range strings.SplitSeq(strings.TrimSuffix(text, ","), ",") {
		first, last, isRange := strings.Cut(strings.Replace(list, "-", "..", 1), "..")
		from, to := weekday(first), weekday(last)
		if from < 0 || isRange && to < from {
			return false
		}
	}
	return true
}

// weekday returns the position of a day in a week that starts on Monday, or -1.
func weekday(name string) int {
	return slices.IndexFunc([]string{"Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"}, func(day string) bool {
		return strings.EqualFold(name, day) || strings.EqualFold(name, day[:3])
	})
}

// cutDate separates the date from the time of day. Either may be missing.
func cutDate(text string) (date, clock string) {
	first, rest, _ := strings.Cut(text, " ")
	if strings.Contains(first, ":") {
		return "", text
	}
	return first, strings.TrimLeft(rest, " ")
}

// span is the range of values of a part of a date or a time.
type span struct {
	from, to int64
	// length is the minimum length of a range without a step.
	length int64
}

var (
	years   = span{from: 1970, to: 2199}
	months  = span{from: 1, to: 12}
	days    = span{from: 1, to: 31}
	hours   = span{from: 0, to: 23}
	minutes = span{from: 0, to: 59}
	seconds = span{from: 0, to: 60*second - 1, length: second}
)

const second = 1_000_000 // microseconds

// validDate checks [YEAR-]MONTH-DAY. A ~ before the day counts from the end of the month.
func validDate(text string) bool {
	at := strings.LastIndexAny(text, "-~")
	if at < 0 {
		return false
	}
	fromEnd, day := text[at] == '~', text[at+1:]
	year, month, hasYear := strings.Cut(text[:at], "-")
	if !hasYear {
		year, month = "*", year
	}
	return validYear(year) && months.valid(month, false) && days.valid(day, fromEnd)
}

// shortYear finds years below 100, but no steps.
var shortYear = regexp.MustCompile(`(^|[,.])0*[0-9]{1,2}\b`)

// validYear checks years. Those of two digits are from 1970 to 2069.
func validYear(text string) bool {
	return years.valid(shortYear.ReplaceAllStringFunc(text, func(found string) string {
		digits := strings.TrimLeft(found, ",.")
		year, _ := strconv.Atoi(digits) // it has only digits
		if year < 70 {
			year += 100
		}
		return strings.TrimSuffix(found, digits) + strconv.Itoa(1900+year)
	}), false)
}

// validClock checks HOUR:MINUTE[:SECOND].
func validClock(text string) bool {
	parts := strings.Split(text, ":")
	switch len(parts) {
	case 2:
	case 3:
		if !validSeconds(parts[2]) {
			return false
		}
	default:
		return false
	}
	return hours.valid(parts[0], false) && minutes.valid(parts[1], false)
}

var element = regexp.MustCompile(`^([0-9]+)(?:\.\.([0-9]+))?(?:/([0-9]+))?$`)

// valid checks a list of numbers, ranges and repetitions, or *. With fromEnd, the numbers
// count from the end of a month, of which only 28 days are certain.
func (s span) valid(text string, fromEnd bool) bool {
	if text == "*" {
		return true
	}
	if fromEnd {
		s.to -= 3
	}
	for one := range strings.SplitSeq(text, ",") {
		m := element.FindStringSubmatch(one)
		if m == nil {
			return false
		}
		start, stop, step := number(m[1], 0), number(m[2], -1), number(m[3], 0)
		if m[3] == "0" || !s.holds(start, stop, step, fromEnd) {
			return false
		}
	}
	return true
}

// holds checks one element. stop is -1 without a range, which ends at the last value that its
// step reaches. A repetition without a range must occur at least once.
func (s span) holds(start, stop, step int64, fromEnd bool) bool {
	switch {
	case start < s.from || start > s.to:
		return false
	case stop >= 0:
		length := stop - start
		if length < 0 || step == 0 && length < s.length {
			return false
		}
		return stop-length%cmp.Or(step, s.length, 1) <= s.to
	case fromEnd:
		return start-step >= s.from
	}
	return start+step <= s.to
}

// number returns the value of digits, or what to take without any.
func number(digits string, missing int64) int64 {
	if digits == "" {
		return missing
	}
	n, err := strconv.ParseInt(digits, 10, 32)
	if err != nil {
		return 1 << 40 // out of every range
	}
	return n
}

var decimal = regexp.MustCompile(`[0-9]+(\.[0-9]+)?`)

// validSeconds checks seconds, which may have decimals.
func validSeconds(text string) bool {
	return seconds.valid(decimal.ReplaceAllStringFunc(text, func(digits string) string {
		value, err := strconv.ParseFloat(digits, 64)
		if err != nil || value > 1000 {
			value = 1000
		}
		return strconv.FormatInt(int64(value*second), 10)
	}), false)
}
