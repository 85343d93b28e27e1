package backups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"muster/cmd/muster/internal/kubeobject"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/archive"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/keyname"
)

// History is what a continuous backup knows of a key. It has no values. Its JSON form is stable.
type History struct {
	Key   string               `json:"key"`
	Spans []archive.KeyChanges `json:"spans"`
	// BeforeDeletion is the last state before the latest deletion of the key began; nil if the backup
	// has no such state.
	BeforeDeletion *Moment `json:"beforeDeletion,omitempty"`
}

// Moment names a state of a continuous backup.
type Moment struct {
	Time    time.Time `json:"time"`
	History string    `json:"history"`
}

// deleting is the kind of a change to an object of Kubernetes that has a deletionTimestamp. A
// namespace loses its objects in this state, before its own key is deleted.
const deleting = "deleting"

// KeyHistory reads the changes of a key from the continuous backup, from the time of the source on.
func (s Source) KeyHistory(ctx context.Context, cluster *inventory.Cluster, o provision.Options, key string) (*History, error) {
	want, err := s.request(cluster)
	if errors.Is(err, errNoArchive) {
		err = usage.Error(err, "pass the place of a continuous backup, or compare two snapshots with muster backup diff --keys")
	}
	if err == nil {
		err = s.CheckPast()
	}
	if err != nil {
		return nil, err
	}
	spans, err := provision.ArchivedChanges(ctx, cluster, o, want, key)
	if err != nil {
		return nil, err
	}
	return newHistory(key, spans)
}

func newHistory(key string, spans []archive.KeyChanges) (*History, error) {
	h, known := &History{Key: key, Spans: spans}, false
	for s, span := range spans {
		if span.Changes == nil {
			spans[s].Changes = []archive.Change{}
		}
		for i := range span.Changes {
			c := &span.Changes[i]
			if kubeobject.Parse(c.Value).Deleting {
				c.Kind = deleting
			}
			c.Value, known = nil, true
			if i > 0 && ends(*c) && !ends(span.Changes[i-1]) {
				h.BeforeDeletion = &Moment{Time: between(span.Changes[i-1].Time, c.Time), History: span.History}
			}
		}
	}
	if !known {
		return nil, hint.Add(fmt.Errorf("the backup has no key %s since %s", keyname.Printable(key), spans[0].From.Local().Format(ZonedFormat)),
			"pass a whole key, such as /registry/namespaces/NAME or /registry/secrets/NAMESPACE/NAME; muster backup diff --keys FROM TO lists keys")
	}
	return h, nil
}

func ends(c archive.Change) bool { return c.Kind == deleting || c.Kind == archive.Deleted }

// between returns a time shortly before next that is not before last, in milliseconds if possible.
func between(last, next time.Time) time.Time {
	if t := next.Add(-1).Truncate(time.Millisecond); !t.Before(last) {
		return t
	}
	return last
}
