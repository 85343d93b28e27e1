package partial

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"muster/provision/base/clock"
	"muster/provision/base/keyname"
	"muster/provision/hint"
	"muster/provision/snapshot/kubeobject"
)

// Settle is how long the controllers of Kubernetes get to see one wave of writes.
const Settle = 2 * time.Second

// Result is what Apply has done. Its JSON form is stable.
type Result struct {
	Created int `json:"created"`
	Reset   int `json:"reset"`
	Deleted int `json:"deleted,omitempty"`
	// Overtaken keys were written by another client after the plan was made, and keep that write.
	// The volume of such a claim, and the token of such a ServiceAccount, count as well.
	Overtaken []string `json:"overtaken"`
	// DeletedAgain keys were restored, and then deleted, usually by a controller.
	DeletedAgain []string `json:"deletedAgain"`

	written []string
}

// Apply makes the writes, and records them in the journal unless that is nil. It waits for settle
// between two waves, and before it verifies that objects of Kubernetes still exist.
func (p *Plan) Apply(ctx context.Context, store *Store, journal *Journal, settle time.Duration) (*Result, error) {
	if err := p.reserveAddresses(ctx, store); err != nil {
		return nil, err
	}
	if err := p.recheck(ctx, store); err != nil {
		return nil, err
	}
	r := &Result{Overtaken: []string{}, DeletedAgain: []string{}}
	revisions := map[string]int64{}
	for rest := p.Writes; len(rest) > 0; {
		batch := p.batch(rest)
		err := p.writeBatch(ctx, store, batch, revisions)
		err = cmp.Or(err, journal.append(0, r.count(batch, revisions, p.wanted)))
		if rest = rest[len(batch):]; err == nil && len(rest) > 0 && rest[0].wave != batch[0].wave {
			err = clock.Pause(ctx, settle)
		}
		if err != nil {
			return nil, p.stopped(r, err)
		}
	}
	if err := p.verify(ctx, store, settle, r); err != nil {
		return nil, p.stopped(r, err)
	}
	return r, nil
}

func (p *Plan) stopped(r *Result, cause error) error {
	err := fmt.Errorf("the restore has stopped after %d of %d keys: %w", len(r.written), len(p.Writes), cause)
	if hint.Of(cause) == "" {
		return hint.Add(err, "run the same command again")
	}
	return err
}

// recheck applies the rules again, because the operator may have taken long to answer. A key that
// has changed itself needs no check: its write will not be made.
func (p *Plan) recheck(ctx context.Context, store *Store) error {
	fresh, err := NewPlan(ctx, p.source, store)
	if err != nil {
		return err
	}
	reasons := map[string]string{}
	for _, left := range fresh.LeftOut {
		reasons[left.Key] = left.Reason
	}
	for _, w := range p.Writes {
		if reason := reasons[w.Key]; reason != "" && (w.Action == Delete || fresh.seen(w.Key) == p.seen(w.Key)) {
			return hint.Add(fmt.Errorf("no key was restored, because the list is out of date: %s: %s", keyname.Printable(w.Key), reason), "run the same command again")
		}
	}
	return fresh.Refusal()
}

// count adds the writes that have a revision to the result, and returns their entries for the journal. These
// are in the order of their commits, because an undo takes the first entry for the beginning of the restore.
func (r *Result) count(batch []Write, revisions map[string]int64, wanted versions) (entries []any) {
	byRevision := func(a, b Write) int { return cmp.Compare(revisions[a.Key], revisions[b.Key]) }
	for _, w := range slices.SortedStableFunc(slices.Values(batch), byRevision) {
		revision, known := revisions[w.Key]
		switch {
		case !known:
			continue
		case revision == overtaken:
			r.Overtaken = append(r.Overtaken, w.Key)
			continue
		case w.Action == Create:
			r.Created++
		case w.Action == Reset:
			r.Reset++
		default:
			r.Deleted++
		}
		e := entry{Key: []byte(w.Key), Action: w.Action, Revision: revision}
		if v := wanted[w.Key]; v != nil && v.isObject() {
			e.Declared = kubeobject.Digest(v.value)
		}
		r.written, entries = append(r.written, w.Key), append(entries, e)
	}
	return entries
}

// verify finds the objects that a controller of Kubernetes has deleted again.
func (p *Plan) verify(ctx context.Context, store *Store, settle time.Duration, r *Result) error {
	objects := slices.DeleteFunc(slices.Clone(r.written), func(key string) bool { return p.wanted[key] == nil || !p.wanted[key].isObject() })
	if len(objects) == 0 {
		return nil
	}
	if err := clock.Pause(ctx, settle); err != nil {
		return err
	}
	found, err := store.get(ctx, objects)
	if err != nil {
		return err
	}
	present := newVersions(p.source.layout, found)
	for _, key := range objects {
		if now := present[key]; now == nil || now.Deleting || now.UID != "" && cmp.Or(p.wanted[key].UID, now.UID) != now.UID {
			r.DeletedAgain = append(r.DeletedAgain, key)
		}
	}
	return nil
}

// Incomplete returns an error if a listed key is not restored.
func (r *Result) Incomplete() error {
	if n := len(r.DeletedAgain); n > 0 {
		return hint.Add(fmt.Errorf("%d of the restored objects were deleted again", n),
			"Kubernetes deletes an object without its owner, a token without its ServiceAccount, and an expired Job; create those that you need with kubectl")
	}
	if n := len(r.Overtaken); n > 0 {
		return hint.Add(fmt.Errorf("%d of the listed keys were not restored, because other clients have written them first", n), "run the same command again for a new list")
	}
	return nil
}
