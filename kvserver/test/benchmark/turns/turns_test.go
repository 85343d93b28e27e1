package turns_test

import (
	"errors"
	"strings"
	"testing"

	"muster/kvserver/test/benchmark/turns"
)

func TestMeasurementsAlternate(t *testing.T) {
	broken := errors.New("broken")
	for name, test := range map[string]struct {
		parts  []int // of each measurement; a negative number ends with an error
		want   string
		failed error
	}{
		"equal":            {parts: []int{2, 2}, want: "a1 b1 a2 b2"},
		"the first ends":   {parts: []int{1, 3}, want: "a1 b1 b2 b3"},
		"three":            {parts: []int{2, 1, 2}, want: "a1 b1 c1 a2 c2"},
		"an error":         {parts: []int{3, -2, 3}, want: "a1 b1 c1 a2 b2 c stopped a stopped", failed: broken},
		"an error at once": {parts: []int{-1, 1}, want: "a1", failed: broken},
	} {
		t.Run(name, func(t *testing.T) {
			var seen []string
			var measurements []func(func() error) error
			for i, parts := range test.parts {
				measurements = append(measurements, func(pass func() error) error {
					for part := 1; ; part++ {
						seen = append(seen, string(rune('a'+i))+string(rune('0'+part)))
						switch part {
						case -parts:
							return broken
						case parts:
							return nil
						}
						if err := pass(); err != nil {
							seen = append(seen, string(rune('a'+i))+" stopped")
							return err
						}
					}
				})
			}
			if err := turns.Run(measurements...); !errors.Is(err, test.failed) {
				t.Errorf("error: %v, want %v", err, test.failed)
			}
			if got := strings.Join(seen, " "); got != test.want {
				t.Errorf("order: %s, want %s", got, test.want)
			}
		})
	}
}
