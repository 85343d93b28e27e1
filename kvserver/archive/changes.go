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

	Followed               `json:"-"`
	valueBytes, firstValue int
}

// Followed is a key whose changes are wanted. Related, unless it is nil, matches the other keys that count for Change.Related.
type Followed struct {
	Key     []byte
	Related *regexp.Regexp
}

// Segment has the changes from one snapshot to the next, or to the end of its span.
type Segment struct {
	Keys []KeyChanges `json:"keys"`
	// Names are those of the keys that match, and have existed in that time.
	Names []string `json:"names"`
	// Next is the time of the next snapshot in the same span; zero if there is none.
	Next time.Time `json:"next,omitzero"`
	// Earlier reports that there is a snapshot before that of this segment.
	Earlier bool `json:"earlier"`

	names *regexp.Regexp
}

// Changes returns the segment of the last snapshot before the time of the point, or else of the newest snapshot. It
// applies every entry of the log, because a range or the end of a lease deletes a key without naming it. It needs a
// directory for its files, which it creates and deletes. names may be nil.
func (p Point) Changes(
	ctx context.Context, store Store, keys []Followed, names *regexp.Regexp, dir string, identities []age.Identity,
) (*Segment, error) {
	series, err := allSeries(ctx, store)
	if err != nil {
		return nil, err
	}
	if err := os.RemoveAll(dir); err != nil { // an earlier run was killed
		return nil, err
	}
	if span, _, err := (Point{History: p.History}).resolve(spansOf(series)); err == nil && span.series.periodic {
		cause := errors.New("the backup of an etcd has only snapshots, and no single changes")
		return nil, hint.Add(cause, "compare two of them: muster backup diff --keys \"2h ago\" now")
	}
	r := newReading(store, withoutPeriodic(series), p, identities)
	for {
		found, err := r.changes(ctx, keys, names, dir)
		if !errors.Is(err, errOtherObjects) && !r.exclude(err) {
			return found, err
		}
	}
}

// lastBefore returns the span and the position of the last snapshot before a time, and how many there are before that time.
func lastBefore(spans []Span, at time.Time) (span Span, position, count int) {
	for _, s := range spans {
		for i, o := range s.objects[:s.Snapshots] {
			if !at.IsZero() && !o.time.Before(at) {
				continue
			}
			if count++; count == 1 || !o.time.Before(span.objects[position].time) {
				span, position = s, i
			}
		}
	}
	return span, position, count
}

func (r *reading) changes(ctx context.Context, keys []Followed, names *regexp.Regexp, dir string) (*Segment, error) {
	spans, err := r.point.named(spansOf(r.all))
	spans = slices.DeleteFunc(spans, func(s Span) bool { return s.Periodic }) // they have no changes
	s, position, count := lastBefore(spans, r.point.At)
	if err == nil && count == 0 {
		err = hint.Add(errors.New("the backup has no earlier snapshot that can be read"), "pass --since with a later time")
	}
	if err != nil {
		return nil, cmp.Or(r.damage, r.explain(err))
	}
	snapshot, last := s.objects[position], s.Index
	found := &Segment{Earlier: count > 1, names: names}
	part := KeyChanges{History: s.History, From: snapshot.time, To: s.To, Stopped: s.whyBroken()}
	if position+1 < s.Snapshots {
		next := s.objects[position+1]
		found.Next, last, part.To, part.Stopped = next.time, next.last, next.time, ""
	}
	for _, part.Followed = range keys {
		found.Keys = append(found.Keys, part)
	}
	objects := []object{snapshot}
	for _, o := range s.objects[s.Snapshots:] {
		if o.last > snapshot.last && o.first <= last {
			objects = append(objects, o)
		}
	}
	if r.damage != nil { // reading is cheaper than another replay for each unreadable object
		if excluded, err := r.sift(ctx, objects); excluded || err != nil {
			return nil, cmp.Or(err, errOtherObjects)
		}
	}
	return found, withSnapshot(ctx, r.store, snapshot, dir, r.identities, func(m *machine.Machine) error {
		return found.replay(ctx, r, objects, last, m)
	})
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

// begin notes what the snapshot has.
func (s *Segment) begin(ctx context.Context, m *machine.Machine) error {
	for i := range s.Keys {
		k := &s.Keys[i]
		first, err := m.Range(ctx, &pb.RangeRequest{Key: k.Key})
		if err != nil {
			return err
		}
		for _, kv := range first.Kvs {
			k.add(k.From, "exists", kv)
		}
	}
	const keysOfPage = 100_000
	for from := []byte{0}; s.names != nil; {
		page, err := m.Range(ctx, &pb.RangeRequest{Key: from, RangeEnd: []byte{0}, KeysOnly: true, Limit: keysOfPage})
		if err != nil {
			return err
		}
		for _, kv := range page.Kvs {
			s.addName(kv.Key)
			from = append(from[:0:0], kv.Key...)
		}
		if from = append(from, 0); !page.More {
			break
		}
	}
	return nil
}

func (s *Segment) addName(key []byte) {
	if s.names != nil && s.names.Match(key) && !slices.Contains(s.Names, string(key)) {
		s.Names = append(s.Names, string(key))
	}
}

// replay applies the logs up to an index to a machine that has the snapshot, which is the first object.
func (s *Segment) replay(ctx context.Context, r *reading, objects []object, last uint64, m *machine.Machine) error {
	now, index := objects[0].time, objects[0].last
	if err := s.begin(ctx, m); err != nil {
		return err
	}
	_, err := m.History().Observe(func(_ int64, events []*mvccpb.Event) {
		for _, e := range events {
			if e.Kv.Version == 1 {
				s.addName(e.Kv.Key)
			}
			for i := range s.Keys {
				s.Keys[i].see(now, e)
			}
		}
	})
	if err != nil {
		return err
	}
	early := readAhead(ctx, r.store, namesOf(objects[1:]))
	defer early.close()
	meter := replayMeter(ctx, objects[1:])
	for _, o := range objects[1:] {
		meter.Add(o.size)
		logs, err := readEntries(ctx, early, o, r.identities, index)
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		for i := 0; i < len(logs) && logs[i].Index <= last; i++ { // one at a time, so that each event has the time of its entry
			now, index = logs[i].AppendedAt, logs[i].Index
			if err := applyLog(ctx, m, logs[i:i+1]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (k *KeyChanges) see(at time.Time, e *mvccpb.Event) {
	switch {
	case !bytes.Equal(e.Kv.Key, k.Key):
		k.addRelated(at, e)
	case e.Type == mvccpb.Event_DELETE:
		k.add(at, "deleted", e.Kv)
	case e.Kv.Version == 1:
		k.add(at, "created", e.Kv)
	default:
		k.add(at, "changed", e.Kv)
	}
}

func (k *KeyChanges) add(at time.Time, kind string, kv *mvccpb.KeyValue) {
	k.Changes = append(k.Changes, Change{Time: at, Revision: kv.ModRevision, Kind: kind, Size: len(kv.Value), Value: bytes.Clone(kv.Value)})
	for k.valueBytes += len(kv.Value); k.valueBytes > keptValueBytes; k.firstValue++ {
		k.valueBytes -= k.Changes[k.firstValue].Size
		k.Changes[k.firstValue].Value = nil
	}
}

func (k *KeyChanges) addRelated(at time.Time, e *mvccpb.Event) {
	if k.Related == nil || len(k.Changes) == 0 || e.Kv.Version > 1 || !k.Related.Match(e.Kv.Key) {
		return
	}
	if a := &k.Changes[len(k.Changes)-1].Related; e.Type == mvccpb.Event_DELETE {
		a.FirstDeletion, a.LastDeletion = cmp.Or(a.FirstDeletion, at), at
	} else {
		a.LastCreation = at
	}
}
