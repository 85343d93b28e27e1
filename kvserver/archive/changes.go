package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"regexp"
	"slices"
	"time"

	"filippo.io/age"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/hint"
	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/machine"
)

// Change is a write or the deletion of a key.
type Change struct {
	// Time is that of the leader. For the kind "exists" it is that of the first state.
	Time     time.Time `json:"time"`
	Revision int64     `json:"revision"`
	// Kind is "exists", "created", "changed" or "deleted".
	Kind string `json:"kind"`
	Size int    `json:"size"`
	// Value is left out for old changes when the later ones have keptValueBytes.
	Value []byte `json:"value,omitempty"`
	// Related is what happened to the related keys between this change and the next.
	Related Activity `json:"related,omitzero"`
}

// Activity says when keys were created and deleted. A time is zero if none was.
type Activity struct {
	LastCreation  time.Time `json:"lastCreation,omitzero"`
	FirstDeletion time.Time `json:"firstDeletion,omitzero"`
	LastDeletion  time.Time `json:"lastDeletion,omitzero"`
}

// keptValueBytes bounds the memory for a large key that changes often.
const keptValueBytes = 16 << 20

// KeyChanges are the changes of a key within one span.
type KeyChanges struct {
	History string    `json:"history"`
	From    time.Time `json:"from"`
	To      time.Time `json:"to"`
	Changes []Change  `json:"changes"`
	// Stopped says why the changes after To are unknown, if the history went on.
	Stopped string `json:"stopped,omitempty"`

	related                *regexp.Regexp
	valueBytes, firstValue int
}

// Changes returns the changes of a key in every span of the point's history, or of all histories.
// With a time, it begins at the last snapshot before that time. It applies every entry of the
// log, because a range or the end of a lease deletes a key without naming it. It needs a directory
// for its files, which it creates and deletes.
// It sets Change.Related for the other keys that match a pattern, unless that is nil.
func (p Point) Changes(
	ctx context.Context, store Store, key []byte, related *regexp.Regexp, dir string, identities []age.Identity,
) ([]KeyChanges, error) {
	series, err := allSeries(ctx, store)
	if err != nil {
		return nil, err
	}
	if err := os.RemoveAll(dir); err != nil { // an earlier run was killed
		return nil, err
	}
	if span, _, err := (Point{History: p.History}).resolve(spansOf(series)); err == nil && span.Periodic {
		cause := errors.New("the backup of an etcd has only snapshots, and no single changes")
		return nil, hint.Add(cause, "compare two of them: muster backup diff --keys \"2h ago\" now")
	}
	r := newReading(store, withoutPeriodic(series), p, identities)
	for {
		all, err := r.changes(ctx, key, related, dir)
		if !errors.Is(err, errOtherObjects) && !r.exclude(err) {
			return all, err
		}
	}
}

func (r *reading) changes(ctx context.Context, key []byte, related *regexp.Regexp, dir string) ([]KeyChanges, error) {
	p := r.point
	spans, err := p.named(spansOf(r.all))
	if err != nil {
		return nil, cmp.Or(r.damage, err)
	}
	var all []KeyChanges
	for i, s := range spans {
		continued := slices.ContainsFunc(spans[i+1:], func(later Span) bool { return !later.From.After(p.At) })
		if s.To.Before(p.At) && continued {
			continue
		}
		objects := slices.Concat(s.objects[:1], s.objects[s.Snapshots:])
		if p.At.After(s.From) {
			objects = s.leadingTo(p.At)
		}
		if r.damage != nil { // reading is cheaper than another replay for each unreadable object
			if excluded, err := r.sift(ctx, objects); excluded || err != nil {
				return nil, cmp.Or(err, errOtherObjects)
			}
		}
		found := KeyChanges{History: s.History, From: objects[0].time, To: s.To, Stopped: s.whyBroken(), related: related}
		err := withSnapshot(ctx, r.store, objects[0], dir, r.identities, func(m *machine.Machine) error {
			return found.replay(ctx, r.store, objects, r.identities, m, key)
		})
		if err != nil {
			return nil, err
		}
		all = append(all, found)
	}
	return all, nil
}

func (s Span) whyBroken() string {
	if !s.Broken {
		return ""
	}
	for _, o := range s.series.objects {
		if o.unreadable && o.last > s.Index {
			return "the object " + o.name + " cannot be read"
		}
	}
	return "the next changes are missing from the backup"
}

// replay applies the logs to a machine that has the snapshot, which is the first object.
func (k *KeyChanges) replay(ctx context.Context, store Store, objects []object, identities []age.Identity, m *machine.Machine, key []byte) error {
	now, index := objects[0].time, objects[0].last
	first, err := m.Range(ctx, &pb.RangeRequest{Key: key})
	if err != nil {
		return err
	}
	for _, kv := range first.Kvs {
		k.add(now, "exists", kv)
	}
	_, err = m.History().Observe(func(_ int64, events []*mvccpb.Event) {
		for _, e := range events {
			switch {
			case !bytes.Equal(e.Kv.Key, key):
				k.addRelated(now, e)
			case e.Type == mvccpb.Event_DELETE:
				k.add(now, "deleted", e.Kv)
			case e.Kv.Version == 1:
				k.add(now, "created", e.Kv)
			default:
				k.add(now, "changed", e.Kv)
			}
		}
	})
	if err != nil {
		return err
	}
	early := readAhead(ctx, store, namesOf(objects[1:]))
	defer early.close()
	meter := replayMeter(ctx, objects[1:])
	for _, o := range objects[1:] {
		meter.Add(o.size)
		logs, err := readEntries(ctx, early, o, identities, index)
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		for i, l := range logs { // one at a time, so that each event has the time of its entry
			now, index = l.AppendedAt, l.Index
			if err := replica.ApplyLog(m, logs[i:i+1]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (k *KeyChanges) add(at time.Time, kind string, kv *mvccpb.KeyValue) {
	k.Changes = append(k.Changes, Change{Time: at, Revision: kv.ModRevision, Kind: kind, Size: len(kv.Value), Value: bytes.Clone(kv.Value)})
	for k.valueBytes += len(kv.Value); k.valueBytes > keptValueBytes; k.firstValue++ {
		k.valueBytes -= k.Changes[k.firstValue].Size
		k.Changes[k.firstValue].Value = nil
	}
}

func (k *KeyChanges) addRelated(at time.Time, e *mvccpb.Event) {
	if k.related == nil || len(k.Changes) == 0 || e.Kv.Version > 1 || !k.related.Match(e.Kv.Key) {
		return
	}
	if a := &k.Changes[len(k.Changes)-1].Related; e.Type == mvccpb.Event_DELETE {
		a.FirstDeletion, a.LastDeletion = cmp.Or(a.FirstDeletion, at), at
	} else {
		a.LastCreation = at
	}
}
