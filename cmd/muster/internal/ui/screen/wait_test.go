package screen

import (
	"strings"
	"testing"
	"time"
)

func TestWaitShowsOnlyInSilence(t *testing.T) {
	var out strings.Builder
	early := time.Now()
	w := NewWait(&out, "connecting")
	shows := func(at time.Time) bool {
		out.Reset()
		w.Refresh(at)
		return strings.Contains(out.String(), "connecting ...")
	}
	if shows(early) || !shows(time.Now().Add(Patience)) {
		t.Fatal("the activity does not appear exactly after the patience")
	}
	out.Reset()
	w.Pass(&out, []byte("Continue? "))
	if out.String() != "\x1b[KContinue? " {
		t.Errorf("the activity is not erased: %q", &out)
	}
	if shows(time.Now().Add(time.Hour)) {
		t.Error("the activity disturbs a question")
	}
	w.Reset()
	if !shows(time.Now().Add(Patience)) {
		t.Error("the time after the answer is silent")
	}
}
