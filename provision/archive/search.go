package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"muster/provision/base/scratch"
)

// Search says what to look for in a continuous backup. It goes backwards from the newest state, one snapshot at a time.
type Search struct {
	Keys []Followed
	// Names is a regular expression for Found.Names; empty for none.
	Names string
	// History is empty for all.
	History string
	// Since ends the search at the last snapshot before a time. Without it, the search ends when Enough
	// accepts what was found, or else at the oldest snapshot.
	Since  time.Time
	Enough func(*Found) bool
}

// Followed is a key whose changes are wanted.
type Followed struct {
	Key string
	// Related is a regular expression for the other keys that count for Change.Related; empty for none.
	Related string
}

// Found is the result of a Search.
type Found struct {
	// Keys has the spans of each followed key, the oldest first.
	Keys map[string][]KeyChanges
	// Names are those of the keys that match, and have existed in that time.
	Names []string
	// Earlier reports that the backup goes further back.
	Earlier bool
}

// segment is what musterd archive changes writes: the changes from one snapshot to the next.
type segment struct {
	Keys  []KeyChanges `json:"keys"`
	Names []string     `json:"names"`
	// Next is the time of the next snapshot in the same span; zero if there is none.
	Next    time.Time `json:"next"`
	Earlier bool      `json:"earlier"`
}

// Search replays the backup once for all keys.
func (r Reader) Search(ctx context.Context, s Search) (*Found, error) {
	found := &Found{Keys: map[string][]KeyChanges{}}
	var before time.Time
	for {
		part, err := r.segment(ctx, s, before)
		if err != nil {
			return nil, err
		}
		for i, followed := range s.Keys {
			found.Keys[followed.Key] = prepend(part.Keys[i], part.Next, found.Keys[followed.Key])
		}
		found.Names, found.Earlier, before = append(found.Names, part.Names...), part.Earlier, part.Keys[0].From
		isEnough := s.Since.IsZero() && s.Enough != nil && s.Enough(found)
		if isEnough || !part.Earlier || !before.After(s.Since) {
			return found, nil
		}
	}
}

// prepend joins a segment with the span that begins at its end, or else makes it a span of its own.
func prepend(part KeyChanges, next time.Time, spans []KeyChanges) []KeyChanges {
	at := slices.IndexFunc(spans, func(s KeyChanges) bool { return s.History == part.History && s.From.Equal(next) })
	if at < 0 {
		return slices.Insert(spans, 0, part)
	}
	later := spans[at].Changes
	if len(later) > 0 && later[0].Kind == Exists && len(part.Changes) > 0 {
		a, b := &part.Changes[len(part.Changes)-1].Related, later[0].Related
		a.LastCreation, a.LastDeletion = cmp.Or(b.LastCreation, a.LastCreation), cmp.Or(b.LastDeletion, a.LastDeletion)
		a.FirstDeletion, later = cmp.Or(a.FirstDeletion, b.FirstDeletion), later[1:]
	}
	spans[at].From, spans[at].Changes = part.From, append(part.Changes, later...)
	return spans
}

func (r Reader) segment(ctx context.Context, s Search, before time.Time) (part segment, err error) {
	dir, remove, err := scratch.Dir(scratch.OnDisk(), "muster-changes-")
	if err != nil {
		return part, err
	}
	defer remove()
	flags := []string{"--history", s.History, "--names", s.Names}
	for _, followed := range s.Keys {
		flags = append(flags, "--key", followed.Key, "--related", followed.Related)
	}
	if !before.IsZero() {
		flags = append(flags, "--at", before.Format(time.RFC3339Nano))
	}
	file := filepath.Join(dir, "changes.json")
	if err := r.run(ctx, new(any), flags, "changes", file); err != nil {
		return part, err
	}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &part)
	}
	if err == nil && len(part.Keys) != len(s.Keys) {
		err = fmt.Errorf("musterd has followed %d keys instead of %d", len(part.Keys), len(s.Keys))
	}
	if err != nil {
		return part, fmt.Errorf("read the changes of the key: %w", err)
	}
	return part, nil
}

// Changes returns the changes of a key in a history, or in all if that is empty. With a time, it
// begins at the last snapshot before that time.
func (r Reader) Changes(ctx context.Context, key, history string, since time.Time) ([]KeyChanges, error) {
	found, err := r.Search(ctx, Search{Keys: []Followed{{Key: key}}, History: history, Since: since})
	if err != nil {
		return nil, err
	}
	return found.Keys[key], nil
}
