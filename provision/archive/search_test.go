package archive

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"
)

// segments is a musterd whose backup has some segments, the oldest first.
type segments struct {
	all   []segment
	calls int
}

func (s *segments) Run(_ context.Context, command []string, file string) (stdout, stderr string, err error) {
	s.calls++
	last := len(s.all) - 1
	if at := slices.Index(command, "--at"); at >= 0 {
		last = slices.IndexFunc(s.all, func(one segment) bool { return one.Keys[0].From.Format(time.RFC3339Nano) == command[at+1] }) - 1
	}
	found := s.all[last]
	found.Earlier = last > 0
	text, err := json.Marshal(found)
	if err == nil {
		err = os.WriteFile(file, text, 0o600)
	}
	return "{}", "", err
}

func TestSearchGoesBackwards(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2027, 1, n, 0, 0, 0, 0, time.UTC) }
	part := func(n int, next time.Time, kinds ...string) segment {
		k := KeyChanges{History: "h", From: day(n), To: day(n + 1)}
		for _, kind := range kinds {
			k.Changes = append(k.Changes, Change{Kind: kind})
		}
		return segment{Keys: []KeyChanges{k}, Next: next}
	}
	backup := []segment{
		part(1, time.Time{}, Exists), // then a gap
		part(3, day(4), Exists, Changed), part(4, day(5), Exists, Deleted), part(5, time.Time{}),
	}
	hasDeletion := func(f *Found) bool { return len(f.Keys["k"][0].Changes) > 0 }
	for name, c := range map[string]struct {
		search Search
		calls  int
		want   string
	}{
		"until the deletion": {Search{Enough: hasDeletion}, 2, "4-6[exists deleted] true"},
		"since a time":       {Search{Enough: hasDeletion, Since: day(3).Add(time.Hour)}, 3, "3-6[exists changed deleted] true"},
		"all":                {Search{}, 4, "1-2[exists] 3-6[exists changed deleted] false"},
	} {
		musterd := &segments{all: backup}
		c.search.Keys = []Followed{{Key: "k"}}
		found, err := Reader{Host: musterd}.Search(t.Context(), c.search)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, span := range found.Keys["k"] {
			var kinds []string
			for _, change := range span.Changes {
				kinds = append(kinds, change.Kind)
			}
			got += fmt.Sprintf("%d-%d%v ", span.From.Day(), span.To.Day(), kinds)
		}
		if got += fmt.Sprint(found.Earlier); got != c.want || musterd.calls != c.calls {
			t.Errorf("%s: %s after %d replays, want %s after %d", name, got, musterd.calls, c.want, c.calls)
		}
	}
}
