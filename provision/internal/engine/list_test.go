package engine

import (
	"context"
	"errors"
	"slices"
	"testing"
)

func TestWalk(t *testing.T) {
	var got []string
	step := func(name string) Step {
		return Step{Name: name, host: func(context.Context, *Host) error { return nil }}
	}
	called, stop := false, errors.New("stop")
	list := []Step{
		step("a"), Group(step("b"), If(false, step("never")), If(true, step("c"))),
		When(func() bool { return called }, step("too early")),
		Call(func(context.Context) { called = true }),
		When(func() bool { return called }, step("d")),
		step("e"),
		Silent(func(context.Context) error { return stop }),
		step("too late"),
	}
	err := walk(t.Context(), list, func(_ context.Context, together []Step) error {
		names := ""
		for _, s := range together {
			names += s.Name
		}
		got = append(got, names)
		return nil
	})
	// Hosts wait for each other between the calls, so a Group must not begin a new one.
	if want := []string{"abc", "d", "e"}; !slices.Equal(got, want) || !errors.Is(err, stop) {
		t.Errorf("took %q with the error %v, want %q", got, err, want)
	}
}
