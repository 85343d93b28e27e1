package rotateca

import (
	"slices"
	"testing"

	"muster/pki"
)

func TestOnlyPhasesThatHaveNotBegunArePending(t *testing.T) {
	trust := Step{Phase: pki.Trusting}
	issue := Step{Phase: pki.Issuing, After: pki.Trusting}
	drop := Step{Phase: pki.Dropping, After: pki.Issuing}
	for _, c := range []struct {
		begun, last pki.Phase
		want        []Step
	}{
		{pki.Settled, "", []Step{trust, issue, drop}},
		{pki.Settled, pki.Trusting, []Step{trust}},
		{pki.Trusting, "", []Step{issue, drop}},
		{pki.Trusting, pki.Issuing, []Step{issue}},
		{pki.Issuing, "", []Step{drop}},
		{pki.Issuing, pki.Trusting, nil},
		{pki.Dropping, "", nil},
	} {
		if got := stepsAfter(c.begun, c.last); !slices.Equal(got, c.want) {
			t.Errorf("in phase %q, up to %q: %v, want %v", c.begun, c.last, got, c.want)
		}
	}
}
