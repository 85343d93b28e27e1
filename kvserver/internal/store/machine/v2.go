package machine

import (
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v2store"

	"muster/kvserver/internal/store/v2tree"
	"muster/kvserver/internal/store/v2tree/v2pb"
)

// V2 is the data of etcd's v2 API, which is separate from the v3 keys. Members store it
// even if they do not serve that API.
type V2 struct{ m *Machine }

// V2 returns the v2 data.
func (m *Machine) V2() V2 { return V2{m: m} }

// Get is v2tree.Tree.Get. The error can be ErrClosed, too.
func (v V2) Get(path string, recursive bool, now time.Time) (*v2store.Event, error) {
	return v.List(path, recursive, now, nil)
}

// List is Get with v2tree.Tree.Collect.
func (v V2) List(path string, recursive bool, now time.Time, collect func(bytes int) error) (e *v2store.Event, err error) {
	err = v.read(func(t *v2tree.Tree) error {
		t.Collect = collect
		e, err = t.Get(path, recursive, now)
		return err
	})
	return e, err
}

// Find is v2tree.Tree.Find, with the index that the tree is at. The error can be
// ErrClosed, too.
func (v V2) Find(path string, recursive bool, since uint64) (e *v2store.Event, index uint64, err error) {
	err = v.read(func(t *v2tree.Tree) error {
		index = t.Index()
		if since == 0 {
			return nil
		}
		e, err = t.Find(path, recursive, since)
		return err
	})
	return e, index, err
}

// Stats is v2tree.Tree.Stats.
func (v V2) Stats() (stats v2store.Stats, err error) {
	err = v.read(func(t *v2tree.Tree) error {
		stats = t.Stats()
		return nil
	})
	return stats, err
}

// NextExpiry is v2tree.Tree.NextExpiry. The error can be ErrClosed, too.
func (v V2) NextExpiry() (at time.Time, ok bool, err error) {
	err = v.read(func(t *v2tree.Tree) error {
		at, ok, err = t.NextExpiry()
		return err
	})
	return at, ok, err
}

func (v V2) read(fn func(*v2tree.Tree) error) (err error) {
	g, err := v.m.stores.acquire()
	if err != nil {
		return err
	}
	defer g.release()
	snapshot := g.store.DB().NewSnapshot()
	defer func() { err = errors.Join(err, snapshot.Close()) }()
	tree, err := v2tree.Open(snapshot)
	if err != nil {
		return err
	}
	tree.NoteRead = g.store.NoteRead
	return fn(tree)
}

// Observe sets the observer of changes, which it receives in order and when they are
// visible. It replaces the previous one; nil removes it. The rules for fn are those of
// Observer. After the installation of a checkpoint fn is called without changes.
func (v V2) Observe(fn func([]v2tree.Change)) {
	v.m.observing.Lock()
	defer v.m.observing.Unlock()
	v.m.v2Observer = fn
}

// v2Request applies a v2 request. As in etcd, v3 alarms and users do not affect it.
func (s *step) v2Request(r *v2pb.Request) (v2tree.Result, error) {
	if s.v2 == nil {
		w, err := v2tree.NewWriter(s.w.Batch())
		if err != nil {
			return v2tree.Result{}, err
		}
		s.v2 = w
	}
	return s.v2.Apply(r)
}

// finishV2 completes the writes of v2 requests and returns the changes.
func (s *step) finishV2() ([]v2tree.Change, error) {
	if s.v2 == nil {
		return nil, nil
	}
	changes, err := s.v2.Finish()
	if err != nil {
		return nil, fmt.Errorf("write the v2 tree: %w", err)
	}
	return changes, nil
}
