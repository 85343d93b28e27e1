package watch

import (
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	await "muster/kvserver/test/support/wait"
)

func TestProgressWaitsForADispatcherThatAScanHasOvertaken(t *testing.T) {
	b := newBed(t, Options{})
	s, r := b.stream(), b.registry
	s.create(from(1, key("a")))
	held := map[int64][]*mvccpb.Event{}
	if _, err := b.machine.History().ObserveLazily(func(rev int64, events []*mvccpb.Event) { held[rev] = events }); err != nil {
		t.Fatal(err)
	}
	b.apply("put a 2")
	answered := await.Background(func() { _ = s.RequestProgress(t.Context()) })
	settled := func() bool {
		r.mu.Lock()
		waits := r.moved != nil
		r.mu.Unlock()
		return waits || await.ClosesSoon(answered)
	}
	await.Eventually(t, "the request", settled)
	b.apply("put a 3")
	s.collect(2)
	for _, rev := range []int64{2, 3} {
		r.dispatch(revision{rev: rev, events: held[rev]}, map[*Stream]struct{}{})
		await.Eventually(t, "the request", settled)
	}
	if got := s.next()[0]; got.WatchID != noID || got.Revision != 3 {
		t.Errorf("after the event of revision 3 comes %+v", got)
	}
}
