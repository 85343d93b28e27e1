package prompt

import (
	"context"
	"errors"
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
		if got := (&Prompter{answers: c.answers}).Worked(3 * time.Hour); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// A prompt ends with the command.
func TestAnswerEndsWithTheContext(t *testing.T) {
	never := make(chan struct{})
	defer close(never)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := answer(ctx, func() (string, error) {
		<-never
		return "", nil
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("error %v, want %v", err, context.Canceled)
	}
	got, err := answer(t.Context(), func() (string, error) { return "y", nil })
	if got != "y" || err != nil {
		t.Errorf("answer %q, error %v", got, err)
	}
}
