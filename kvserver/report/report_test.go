package report

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestCompare(t *testing.T) {
	at := func(terms ...Term) Position { return End("c", Lineage{ID: 7, Terms: terms}) }
	first := func(last uint64) Term { return Term{Number: 2, ID: 20, First: 2, Last: last, Revision: int64(last)} }
	setBack := func(revision int64) Position {
		return at(first(10), Term{Number: 3, ID: 30, First: 11, Last: 40, Revision: revision})
	}
	mirror := map[Relation]Relation{Behind: Ahead, Ahead: Behind}
	for name, c := range map[string]struct {
		a, b Position
		want Relation
	}{
		"fewer writes":                   {at(first(10)), at(first(12)), Behind},
		"only elections":                 {setBack(10), at(first(10)), Same},
		"set back, higher index":         {setBack(10), at(first(12)), Behind},
		"set back, new writes":           {setBack(30), at(first(12)), Forked},
		"cut before the fork":            {setBack(30), at(first(12)).MovedTo(9), Ahead},
		"longer than its lineage":        {at(first(10)).MovedTo(13), at(first(12)), Ahead},
		"created again":                  {at(first(10)), End("c", Lineage{ID: 8}), Unrelated},
		"another cluster":                {at(first(10)), At("d", ""), Unrelated},
		"a snapshot":                     {Position{Revision: 9}, at(first(10)), Behind},
		"an earlier release":             {Position{Index: 11}, at(first(10)), Ahead},
		"a snapshot above a lower bound": {at(first(10)).MovedTo(20), Position{Revision: 12}, Unknown},
		"a snapshot below a lower bound": {at(first(10)).MovedTo(20), Position{Revision: 9}, Ahead},
		"no common measure":              {Position{Index: 11}, Position{Revision: 9}, Unknown},
	} {
		got, _ := Compare(c.a, c.b)
		back, _ := Compare(c.b, c.a)
		if got != c.want || back != cmp.Or(mirror[c.want], c.want) {
			t.Errorf("%s: %s, and %s the other way; want %s", name, got, back, c.want)
		}
	}
}

func TestReasonDoesNotDependOnTheWords(t *testing.T) {
	for err, want := range map[error]Reason{
		fmt.Errorf("start: %w", Damaged.Wrap(io.EOF)):  Damaged,
		Damaged.Wrap(Emptied.Wrap(io.EOF)):             Damaged,
		Emptied.Wrap(errors.New("nothing is damaged")): Emptied,
		errors.New("member.json: the file is damaged"): "",
		io.EOF: "",
	} {
		if got := ReasonIn("error: " + WithCode(err).Error()); got != want {
			t.Errorf("%s: %q, want %q", WithCode(err), got, want)
		}
	}
}
