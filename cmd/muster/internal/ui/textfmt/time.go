package textfmt

import (
	"fmt"
	"time"
)

// Ago returns a remark such as " (5 min ago)". It is empty for less than a minute.
func Ago(age time.Duration) string {
	switch {
	case age < time.Minute:
		return ""
	case age < 2*time.Hour:
		return fmt.Sprintf(" (%d min ago)", age/time.Minute)
	case age < 48*time.Hour:
		return fmt.Sprintf(" (%d h ago)", age/time.Hour)
	}
	return fmt.Sprintf(" (%d days ago)", age/(24*time.Hour))
}

// Expires returns the expiry date of a certificate and the days until then.
func Expires(end, now time.Time) string {
	if end.IsZero() {
		return "-"
	}
	days := int(end.Sub(now).Round(24*time.Hour).Hours() / 24)
	if days < 0 {
		return "expired " + end.Format(time.DateOnly)
	}
	return fmt.Sprintf("%s (%dd)", end.Format(time.DateOnly), days)
}
