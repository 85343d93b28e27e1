package evidence

import (
	"fmt"
	"testing"

	"muster/kvserver/report"
)

func TestLastError(t *testing.T) {
	const complaint = "E0102 03:04:05.000000 7 a.go:1] cannot list\n"
	for log, want := range map[string]string{
		"Error: unknown flag: --x\nStarted api.service\n" + complaint:                "Error: unknown flag: --x",
		"Error: unknown flag: --x\nI0102 1] Serving securely on\n" + complaint:       "cannot list",
		complaint + "Stopping api.service\nStopped api.service\n":                    "",
		"mount: /data: wrong fs type\ndata.mount: Failed with result 'exit-code'.\n": "mount: /data: wrong fs type",
	} {
		if got := lastError(log, ""); got != want {
			t.Errorf("%q: got %q", log, got)
		}
	}
}

func TestOnlyAnAnswerOfMusterdDecidesATrial(t *testing.T) {
	const banner = report.CheckStartBanner + "\n"
	for output, want := range map[string]string{
		"": "absent []",
		"flag provided but not defined: -check-start\nexit status 2":  "absent []",
		banner + "the member would start\nexit status 0":              "present []",
		banner + "error: a\nhint: b\nerror: c\nexit status 1":         "present [a c]",
		banner + "error: it " + report.NotChecked + "\nexit status 1": "failed []",
		banner + "exit status 124":                                    "failed []",
		"exit status 124":                                             "failed []",
	} {
		if got := trialOf(output); fmt.Sprint(got.State, " ", got.Value) != want {
			t.Errorf("%q: got %+v", output, got)
		}
	}
}
