package machine

import (
	"slices"
	"testing"
)

func TestAbsenceNeedsAllRequestsSinceTheWrite(t *testing.T) {
	const id, after = 7, 10
	type step struct {
		after, index, term uint64
		applied            []receipt
	}
	others := slices.Repeat([]receipt{{id: 1, index: 12}}, keptReceipts)
	for name, c := range map[string]struct {
		steps []step
		want  uint64
	}{
		"no entry since the start":       {nil, 0},
		"absent":                         {[]step{{10, 11, 2, nil}, {11, 12, 3, others[:1]}}, 3},
		"applied without a response":     {[]step{{10, 11, 2, []receipt{{id: id, index: 11}}}, {11, 12, 3, nil}}, 0},
		"started later":                  {[]step{{11, 12, 3, nil}}, 0},
		"a snapshot may contain it":      {[]step{{9, 10, 2, nil}, {11, 12, 3, nil}}, 0},
		"its receipt was dropped":        {[]step{{10, 11, 2, []receipt{{id: id, index: 11}}}, {11, 12, 3, others}}, 0},
		"an earlier receipt was dropped": {[]step{{9, 10, 2, []receipt{{id: 2, index: 10}}}, {10, 12, 3, others}}, 3},
	} {
		var r receipts
		for _, s := range c.steps {
			r.add(s.after, Position{Index: s.index, Term: s.term}, s.applied)
		}
		if _, got := r.find(id, after); got != c.want {
			t.Errorf("%s: absent before term %d, want %d", name, got, c.want)
		}
	}
}
