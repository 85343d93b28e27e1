package calendar

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"muster/kvserver/test/support/randomtest"
	"muster/provision/test/support/testenv"
)

func TestValid(t *testing.T) {
	for event, want := range map[string]bool{
		"daily": true, "Weekly UTC": true, "*-*-* 03:00": true, "Mon..Fri 22:30": true, "Sat,Sun *-*-1..7 18:00:00 Europe/Berlin": true, "*:0/15": true,
		"*-*~1": true, "2026-12-24": true, "@1234567": true, " daily ": true, "*:0..60/7": true, "*:03:7.99..60": true,
		"*:0..60/6": false, "*:03:7..60": false,
		"": false, "0 3 * * *": false, "every day": false, "daily 03:00": false, "3": false, "24:00": false, "Fri..Mon": false, "*-*-32": false, "*/5:00": false,
		"03:00 Nowhere/City": false, "daily %n": false, "*-*-* 3am": false,
	} {
		if got := Valid(event); got != want {
			t.Errorf("Valid(%q) = %v", event, got)
		}
	}
}

// leftToTheHost has events that Valid may accept although systemd does not: it takes three more days off the
// limit for each item of a list after ~, and a step of 2,148 seconds overflows its counter.
var leftToTheHost = regexp.MustCompile(`~\S*,|:\S*:\S*/(2199|2200)`)

// TestValidIsSystemds compares random events with systemd.
func TestValidIsSystemds(t *testing.T) {
	testenv.Need(t, "systemd-analyze")
	r := randomtest.New(t)
	events := make([]string, 400)
	for i := range events {
		events[i] = randomEvent(r)
	}
	// All in one call, which goes on after an invalid event.
	cmd := exec.Command("systemd-analyze", append([]string{"calendar", "--iterations=1", "--"}, events...)...)
	cmd.Env = append(os.Environ(), "LC_ALL=C", "TZ=UTC")
	out, _ := cmd.CombinedOutput() // it fails if one of them is invalid
	for _, event := range events {
		refused := strings.Contains(string(out), "Failed to parse calendar specification '"+event+"'")
		if refused && leftToTheHost.MatchString(event) {
			continue
		}
		if got := Valid(event); got == refused {
			t.Errorf("Valid(%q) = %v", event, got)
		}
	}
}

// randomEvent returns an event that is likely to be valid or almost so.
func randomEvent(r *rand.Rand) string {
	pick := func(words ...string) string { return words[r.IntN(len(words))] }
	number := func() string {
		return pick("0", "1", "2", "5", "7", "11", "12", "13", "23", "24", "28", "29", "31", "32", "59", "60", "70", "99", "1970", "2026", "2199", "2200", "03", "007", "*", "")
	}
	part := func() string {
		text := number()
		for r.IntN(4) == 0 {
			text += pick("..", ",", "/", "..", ",", "/", ".", "-") + number()
		}
		return text
	}
	var words []string
	if r.IntN(3) == 0 {
		days := pick("Mon", "tuesday", "WED", "Thu", "Sunday", "Mond")
		for r.IntN(2) == 0 {
			days += pick(",", "..", "-", ",", ".") + pick("Tue", "Fri", "Sat", "sun", "")
		}
		words = append(words, days)
	}
	if r.IntN(2) == 0 {
		date := part() + pick("-", "-", "-", "~") + part()
		if r.IntN(2) == 0 {
			date = part() + "-" + date
		}
		words = append(words, date)
	}
	if r.IntN(2) == 0 {
		clock := part() + ":" + part()
		if r.IntN(2) == 0 {
			clock += ":" + part()
		}
		words = append(words, clock)
	}
	if r.IntN(5) == 0 {
		words = append(words, pick("daily", "Weekly", "UTC", "utc", "Europe/Berlin", "Local", "CET", "FOO", "3"))
	}
	if len(words) == 0 {
		return pick("hourly", "monthly", "@12", "@", "@x")
	}
	return strings.Join(words, pick(" ", " ", "  "))
}
