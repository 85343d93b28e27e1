package backups

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func TestTimes(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 12, 18, 15, 5, 0, 0, berlin)
	for want, texts := range map[string][]string{
		"2026-12-18T13:05:00Z": {
			"2026-12-18T14:05", "2026-12-18 14:05:00", " 2026-12-18\u00a014:05 ", "2026-12-18 14:05:00+01:00", "2026-12-18 13:05:00 UTC",
			"2026-12-18t13:05z", "2026-12-18T18:35+0530", "2026-12-18T08:05:00-05", "2026-12-18 14:05:00 +0100", "20261218T130500Z",
			"20261218T130500.000Z", "1h ago", "60 minutes ago", "1 hour ago", "59m60s ago",
		},
		"2026-12-18T13:05:00.25Z": {"2026-12-18 14:05:00.250", "2026-12-18T13:05:00,25Z"},
		"2026-12-11T14:05:00Z":    {"7d ago", "1w ago", "1 week ago"},
		"2026-12-18T14:05:00Z":    {"now"},
		"2026-12-17T23:00:00Z":    {"2026-12-18"},
		"2026-10-25T00:30:00Z":    {"2026-10-25T02:30+02:00"},
		"2026-10-25T02:00:00Z":    {"2026-10-25T03:00"},
		"occurs twice":            {"2026-10-25T02:30", "2026-10-25 02:00:00"},
		"does not exist":          {"2026-03-29T02:30"},
		"is not a time":           {"yesterday", " ", "10 ago", "-5m ago", "1 month ago", "2026-12-18 14:05 PST", "2026-12-18-14:05", "2026-02-30"},
	} {
		for _, text := range texts {
			at, err := parseTime(text, now)
			if got := at.UTC().Format(time.RFC3339Nano); err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%q is %s (%v), want %s", text, got, err, want)
			}
		}
	}
}
