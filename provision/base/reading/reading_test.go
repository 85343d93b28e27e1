package reading

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"testing"

	"muster/provision/hint"
)

const slow Cause = "slow"

func describe(r Reading[int]) string {
	value, present := r.Get()
	return fmt.Sprintf("%d present=%t absent=%t failed=%t asked=%t slow=%t %q %q",
		value, present, r.Absent(), r.Failed(), r.Asked(), r.FailedFor(slow), r.Reason(), hint.Of(r.Err()))
}

func TestStatesSurviveTheDebugLog(t *testing.T) {
	timeout := Because(hint.Add(errors.New("no answer"), "wait"), slow)
	for want, r := range map[string]Reading[int]{
		`0 present=false absent=false failed=false asked=false slow=false "" ""`:           {},
		`0 present=false absent=false failed=false asked=false slow=false "EOF" ""`:        Skipped[int](io.EOF),
		`7 present=true absent=false failed=false asked=true slow=false "" ""`:             Value(7),
		`0 present=false absent=true failed=false asked=true slow=false "a: none" ""`:      Of(7, fmt.Errorf("a: %w", Absent("none"))),
		`0 present=false absent=false failed=true asked=true slow=false "EOF" ""`:          Of(7, io.EOF),
		`0 present=false absent=false failed=true asked=true slow=true "no answer" "wait"`: Of(7, Because(timeout, "other")),
	} {
		text, err := json.Marshal(r)
		var replayed Reading[int]
		if err := errors.Join(err, json.Unmarshal(text, &replayed)); err != nil {
			t.Fatal(err)
		}
		if describe(r) != want || describe(replayed) != want {
			t.Errorf("got  %s\nand  %s\nwant %s", describe(r), describe(replayed), want)
		}
	}
}

func TestAnErrorStaysAnError(t *testing.T) {
	if err := Without[int](Because(io.EOF, slow)).Err(); !errors.Is(err, io.EOF) {
		t.Errorf("the error is %v", err)
	}
}
