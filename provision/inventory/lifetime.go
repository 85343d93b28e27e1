package inventory

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/xhit/go-str2duration/v2"
)

// Lifetime is how long a certificate is valid. It is written as a duration of Go that may
// have years, weeks and days: "10y", "365d", "8760h", "1d12h"; a year has 365 days.
type Lifetime time.Duration

const (
	day  = Lifetime(24 * time.Hour)
	week = 7 * day
	year = 365 * day

	// DefaultCALifetime and DefaultLeafLifetime are kubeadm's.
	DefaultCALifetime   = 10 * year
	DefaultLeafLifetime = year
)

// Duration returns l as a time.Duration.
func (l Lifetime) Duration() time.Duration { return time.Duration(l) }

// String returns a notation that UnmarshalText reads back. It has years or weeks only if no days remain.
func (l Lifetime) String() string {
	switch {
	case l < day:
		return str2duration.String(l.Duration())
	case l%year == 0:
		return fmt.Sprintf("%dy", l/year)
	case l%week == 0:
		return fmt.Sprintf("%dw", l/week)
	case l%day == 0:
		return fmt.Sprintf("%dd", l/day)
	}
	return fmt.Sprintf("%dd%s", l/day, l%day)
}

// MarshalText implements encoding.TextMarshaler.
func (l Lifetime) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

var leadingYears = regexp.MustCompile(`^0*([0-9]{1,3})y(.*)`)

// UnmarshalText implements encoding.TextUnmarshaler.
func (l *Lifetime) UnmarshalText(text []byte) error {
	written := string(text)
	if parts := leadingYears.FindStringSubmatch(written); parts != nil {
		years, _ := strconv.Atoi(parts[1]) // at most three digits
		written = fmt.Sprintf("%dd%s", years*int(year/day), parts[2])
	}
	d, err := str2duration.ParseDuration(written)
	if err != nil || d < 0 {
		return errors.New("not a duration")
	}
	*l = Lifetime(d)
	return nil
}
