package collector

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/kvserver/report"
	"muster/provision/base/section"
)

// logOf gives each line a second of its own, from 03:00:00 on.
func logOf(prefix string, lines ...string) (text string) {
	for i, line := range lines {
		writer := prefix
		if own, found := strings.CutPrefix(line, "* "); found {
			writer, line = "node systemd[1]:", own
		}
		text += fmt.Sprintf("2027-01-02T03:00:%02d.000000+0000 %s %s\n", i, writer, line)
	}
	return text
}

func TestLastRun(t *testing.T) {
	const (
		start, stop          = "* Started api.service.", "* Stopping api.service..."
		killed               = "* api.service: Main process exited, code=killed, status=9/KILL"
		exited               = "* api.service: Main process exited, code=exited, status=1/FAILURE"
		serves, fatal, noise = "I0102 1] Serving securely on", "Error: unknown flag", "E0102 03:04:05.000000 7 a.go:1] cannot list"
		waits                = "E0102 1] CrashLoopBackOff: back-off 20s restarting failed container"
	)
	unit := func(lines ...string) section.List {
		return section.List{{Name: "phases", Output: logOf("node api[7]:", lines...)}, {Name: "journal", Output: logOf("node api[7]:", lines...)}}
	}
	pod := func(status string, kubelet []string, lines ...string) section.List {
		return sectionsOf("§container\n" + logOf("stderr F", lines...) + "§ending\n" + status +
			"§kubelet\n" + logOf("node kubelet[7]:", kubelet...))
	}
	thrice := slices.Repeat([]string{start, serves, killed}, 3)
	for name, c := range map[string]struct {
		parts section.List
		works bool
		want  string
	}{
		"an error of an earlier run": {unit(start, fatal, exited, start, noise, noise, killed), false, "was killed by the signal KILL||0"},
		"its own error":              {unit(start, fatal, noise, exited), false, "ended with exit code 1|Error: unknown flag|0"},
		"the next attempt":           {unit(start, fatal, exited, start, noise, noise, noise), false, "ended with exit code 1|Error: unknown flag|0"},
		"memory":                     {unit(start, killed, "* api.service: Failed with result 'oom-kill'."), false, outOfMemory + "||0"},
		"stopped":                    {unit(start, noise, noise, stop, killed), false, "||0"},
		"one complaint":              {unit(start, serves, serves, serves, serves, noise), false, "||0"},
		"keeps complaining":          {unit(start, serves, noise, serves, serves, noise), false, "|cannot list|0"},
		"has complained":             {unit(noise, noise, serves), false, "||0"},
		"mount":                      {unit("* Mounting data.mount...", "mount: /data: wrong fs type"), false, "|mount: /data: wrong fs type|0"},
		"between crashes":            {unit(append(thrice, start, serves)...), true, "was killed by the signal KILL||3"},
		"restarted by a person":      {unit(slices.Concat(thrice, []string{start, stop, start, serves})...), true, "||0"},
		"after failed starts":        {unit(start, exited, start, exited, start, exited, start, serves), true, "||0"},
		"killed pod":                 {pod(`"ExitCode":137`, []string{noise, waits}, serves, noise, noise), false, "was killed by the signal 9||3"},
		"pod that muster restarted":  {pod(`"ExitCode":137`, []string{waits}, serves, "Stopped listening on"), true, "||0"},
		"pod that is not started":    {pod("", []string{start, noise}, serves), false, "|cannot list|0"},
	} {
		now := time.Date(2027, 1, 2, 3, 0, 15, 0, time.UTC)
		r := parseRuns(append(c.parts, sectionsOf(fmt.Sprint("§restarts\n3§now\n", now.Unix()))...)).last(c.works)
		if got := fmt.Sprint(r.End, "|", r.Quote.Line, "|", r.Crashes); got != c.want || (r.Quote.Line != "" && r.Quote.Time.Hour() != 3) {
			t.Errorf("%s: got %q at %v, want %q", name, got, r.Quote.Time, c.want)
		}
	}
}

func TestOnlyAnAnswerOfMusterdDecidesATrial(t *testing.T) {
	const banner = report.CheckStartBanner + "\n"
	for output, want := range map[string]string{
		"setpriv: failed to parse reuid\nexit status 1":               "failed []",
		"Exec format error\nexit status 126":                          "present [its binary does not run: Exec format error]",
		"flag provided but not defined: -check-start\nexit status 2":  "absent []",
		banner + "the member would start\nexit status 0":              "present []",
		banner + "error: a\nhint: b\nerror: c\nexit status 1":         "present [a c]",
		banner + "error: it " + report.NotChecked + "\nexit status 1": "failed []",
		banner + "exit status 124":                                    "failed []",
		"exit status 124":                                             "failed []",
	} {
		text, status, _ := strings.Cut(output, "exit status ")
		records := ""
		if status != "0" {
			records = "§0 " + status + " musterd start-check \n"
		}
		if got := trialOf(section.Mark("§").Parse("§start-check\n"+text, records)); fmt.Sprint(stateOf(got), " ", got.OrZero()) != want {
			t.Errorf("%q: got %+v", output, got)
		}
	}
}

func TestBrokenLogOfEtcdExplainsOnlyACrashAtTheStart(t *testing.T) {
	const broken, crash = `{"level":"warn","msg":"ignored file in WAL directory","path":"0-0.wal.broken"}`, "panic: runtime error: nil"
	const served = "ready to serve client requests\n"
	for after, want := range map[string]string{crash: broken, served + crash: crash, "error: a flag": "error: a flag"} {
		if got := runOfContainer(broken + "\n" + after).quote(time.Now()).text; got != want {
			t.Errorf("before %q: the quote is %q", after, got)
		}
	}
}

func TestCrashIsQuotedFromBeforeALongStackTrace(t *testing.T) {
	const cause = "[signal SIGBUS: bus error code=0x2]"
	const at = "2027-01-02T10:00:00+00:00 host "
	const exit = "systemd[1]: musterd.service: Main process exited, code=exited, status=2/INVALIDARGUMENT\n"
	journal := sectionsOf("§phases\n" + at + "musterd[7]: " + cause + "\n" + at + exit +
		"§journal\n" + at + "musterd[7]: goroutine 9\n" + at + exit)
	if got := parseRuns(journal).last(false).Quote.Line; got != cause {
		t.Errorf("the quote is %q", got)
	}
}
