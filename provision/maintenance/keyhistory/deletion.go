package keyhistory

import (
	"regexp"
	"slices"
	"time"

	"muster/provision/archive"
	"muster/provision/snapshot/kubeobject"
)

// deleting is the kind of a change to an object of Kubernetes that has a deletionTimestamp. A
// namespace loses its objects in this state, before its own key is deleted.
const deleting = "deleting"

// deletion is the time from the first step of a deletion to the last.
type deletion struct {
	before Moment
	// first and last are revisions; last is 0 if the key still exists.
	first, last int64
}

func ends(c archive.Change) bool { return c.Kind == deleting || c.Kind == archive.Deleted }

// deletions returns the deletions that the backup has a state before, oldest first.
func deletions(spans []archive.KeyChanges) (all []deletion) {
	for _, span := range spans {
		for i, c := range span.Changes {
			if i == 0 || !ends(c) || ends(span.Changes[i-1]) {
				continue
			}
			d := deletion{before: Moment{Time: between(span.Changes[i-1].Time, c.Time), History: span.History}, first: c.Revision}
			if n := slices.IndexFunc(span.Changes[i:], func(c archive.Change) bool { return c.Kind == archive.Deleted }); n >= 0 {
				d.last = span.Changes[i+n].Revision
			}
			all = append(all, d)
		}
	}
	return all
}

func (d deletion) includes(other deletion) bool {
	return d.before.History == other.before.History && d.first <= other.first && (d.last == 0 || other.first <= d.last)
}

// between returns a time shortly before next that is not before last, in milliseconds if possible.
func between(last, next time.Time) time.Time {
	if t := next.Add(-1).Truncate(time.Millisecond); !t.Before(last) {
		return t
	}
	return last
}

// contentPattern matches the keys of the objects in a container.
func contentPattern(k kubeobject.Key) string {
	if k.Resource == kubeobject.Definitions {
		return "^" + regexp.QuoteMeta(k.Prefix(k.Name))
	}
	return "^" + regexp.QuoteMeta(k.Root) + `([^/.]+|services/[^/]+|[^/]*\.[^/]*/[^/]+)/` + regexp.QuoteMeta(k.Name) + "/[^/]+$"
}

// inferDeleting marks the changes of an encrypted object that were steps of its deletion. In doubt
// it marks too many: an earlier state is complete, and a later one is not.
func inferDeleting(k kubeobject.Key, changes []archive.Change) {
	for end, c := range changes {
		if c.Kind != archive.Deleted {
			continue
		}
		start := end
		for start > 0 && changes[start-1].Kind == archive.Changed {
			start--
		}
		for i := start + firstStep(k, changes[start:end+1]); i < end; i++ {
			changes[i].Kind = deleting
		}
	}
}

const (
	// admissionDelay is how long after the first step a kube-apiserver may still create an object.
	admissionDelay = 2 * time.Second
	// controllerDelay is the longest time between two steps of a controller that works.
	controllerDelay = time.Minute
)

func isDeletedInSteps(k kubeobject.Key) bool {
	return k.IsContainer() || slices.Contains([]string{"pods", kubeobject.Claims, kubeobject.Volumes}, k.Resource)
}

// firstStep returns the position of the write that has set the deletionTimestamp. The last of the
// changes is the deletion of the key.
func firstStep(k kubeobject.Key, changes []archive.Change) int {
	last := len(changes) - 1
	first := last
	if k.IsContainer() { // from the first step on it gets no new objects, and loses the others
		for i := last - 1; i >= 0 && changes[i].Related.LastCreation.Sub(changes[i].Time) < admissionDelay; i-- {
			content := changes[i].Related
			if !content.FirstDeletion.IsZero() &&
				min(content.FirstDeletion.Sub(changes[i].Time), changes[i+1].Time.Sub(content.LastDeletion)) < controllerDelay {
				first = i
			}
			if !content.LastCreation.IsZero() {
				break
			}
		}
	}
	if k.Resource == kubeobject.Namespaces && first < last {
		return first
	}
	if !isDeletedInSteps(k) {
		return last
	}
	// These deletions begin with at least one write that deletes nothing.
	first = max(0, first-1)
	for first > 0 && changes[first-1].Related == (archive.Activity{}) && changes[first].Time.Sub(changes[first-1].Time) < controllerDelay {
		first--
	}
	return first
}
