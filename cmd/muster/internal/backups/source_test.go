package backups

import (
	"errors"
	"testing"

	"muster/provision/hint"
)

func TestCommandForTheNewestReadableState(t *testing.T) {
	const at = "2026-12-18T14:05:00.25Z"
	lacks := hint.Add(errors.New("the backup lacks writes"), "pass --at "+at+" to restore the state before them")
	for want, source := range map[string]Source{
		"muster restore --at " + at: {At: "1m ago"},
		"muster restore --at " + at + " --history a1 --identity 'my key' s3://bucket/prod": {File: "s3://bucket/prod", History: "a1", Identity: "my key"},
	} {
		if got := source.restoreBefore(lacks); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if got := (Source{}).restoreBefore(errors.New("the store is away")); got != "" {
		t.Errorf("for another error: %s", got)
	}
}
