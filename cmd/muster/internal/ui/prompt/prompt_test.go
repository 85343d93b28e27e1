package main

import (
	"testing"
	"time"
)

func TestWorkedLeavesOutOnlyTheQuestionsOfTheOperation(t *testing.T) {
	now := time.Now()
	before := answerTime{now.Add(-5 * time.Hour), now.Add(-4 * time.Hour)}
	during := answerTime{now.Add(-2 * time.Hour), now.Add(-time.Hour)}
	for name, c := range map[string]struct {
		answers []answerTime
		want    time.Duration
	}{
		"no question": {nil, 3 * time.Hour},
		"before":      {[]answerTime{before}, 3 * time.Hour},
		"during":      {[]answerTime{during}, 2 * time.Hour},
		"both":        {[]answerTime{before, during}, 2 * time.Hour},
	} {
		if got := (&app{answers: c.answers}).worked(3 * time.Hour); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
