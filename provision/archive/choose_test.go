package archive

import (
	"strings"
	"testing"
	"time"
)

func TestCandidates(t *testing.T) {
	span := func(cluster, history string, from, to int64) Span {
		return Span{Cluster: cluster, History: history, From: time.Unix(from, 0), To: time.Unix(to, 0)}
	}
	lives := []Span{span("a", "a.1", 10, 20), span("a", "a.2", 30, 40)}
	restored := []Span{span("a", "", 10, 20), span("b", "", 30, 40)}
	for name, test := range map[string]struct {
		spans      []Span
		succession []string
		at         int64
		want       string
	}{
		"a cluster that was created again": {spans: lives, want: "a.1 a.2"},
		"before it was":                    {spans: lives, at: 15, want: "a.1"},
		"a gap in one history":             {spans: []Span{span("a", "a.1", 10, 20), span("a", "a.1", 30, 40)}, want: "a.1"},
		"a restore that nobody remembers":  {spans: restored, want: "a b"},
		"a restore":                        {spans: restored, succession: []string{"a", "b"}, want: "b"},
		"before the restore":               {spans: restored, succession: []string{"a", "b"}, at: 25, want: "a"},
		"the old cluster has gone on":      {spans: []Span{span("a", "", 10, 50), restored[1]}, succession: []string{"a", "b"}, want: "a b"},
	} {
		spans, at := append([]Span{}, test.spans...), time.Time{}
		if test.at > 0 {
			at = time.Unix(test.at, 0)
		}
		MarkReplaced(spans, test.succession)
		var got []string
		for _, s := range Candidates(spans, at) {
			got = append(got, s.Name())
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: %q, want %s", name, got, test.want)
		}
	}
}

func TestNamedByShortID(t *testing.T) {
	spans := []Span{{History: "a.1798000111111"}, {History: "a.1798000222222"}, {History: "b.1799000222222"}}
	for id, want := range map[string]int{"111111": 1, "222222": 2, "b.1799000222222": 1, "1": 0} {
		if got := Named(spans, id); len(got) != want {
			t.Errorf("%s: %+v, want %d spans", id, got, want)
		}
	}
}
