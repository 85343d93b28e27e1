package relay

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/store/mvcc"
	"muster/kvserver/internal/store/watch"
)

const deletedKeys, deletedAt = 3000, 9

// deletion is a store whose history is one large deletion. It counts its work.
type deletion struct {
	watch.Source
	revision, compacted int64
	scans, values       atomic.Int64
}

func (d *deletion) Revision() int64          { return d.revision }
func (d *deletion) CompactedRevision() int64 { return d.compacted }

func deletions() (all []*mvccpb.Event) {
	for i := range deletedKeys {
		all = append(all, &mvccpb.Event{Type: mvccpb.Event_DELETE, Kv: &mvccpb.KeyValue{Key: fmt.Append(nil, i), ModRevision: deletedAt}})
	}
	return all
}

func (d *deletion) Events(ctx context.Context, q mvcc.EventQuery, fn func(int64, []*mvccpb.Event) (bool, error)) (int64, error) {
	d.scans.Add(1)
	all := deletions()
	for _, event := range all {
		if q.PrevKV {
			_ = d.AddPrevious(ctx, event)
		}
	}
	_, err := fn(deletedAt, all)
	return deletedAt, err
}

func (d *deletion) AddPrevious(_ context.Context, event *mvccpb.Event) error {
	d.values.Add(1)
	event.PrevKv = &mvccpb.KeyValue{Key: event.Kv.Key}
	return nil
}

func relayedTo(t *testing.T, healthy *deletion) *events {
	server := grpc.NewServer()
	RegisterEvents(server, healthy, nil, budget.New(1))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	r := New(nil, nil, nil)
	if r.conns[1], err = grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials())); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	r.take(1)
	return r.Events(t.Context(), &deletion{revision: 1}).(*events)
}

func withPrevious(all []*mvccpb.Event) (count int64) {
	for _, event := range all {
		if bytes.Equal(event.PrevKv.GetKey(), event.Kv.Key) {
			count++
		}
	}
	return count
}

func TestHealthyMemberReadsOnlyWantedValues(t *testing.T) {
	for name, c := range map[string]struct {
		query             mvcc.EventQuery
		compacted, values int64
	}{
		"none":      {},
		"all":       {query: mvcc.EventQuery{PrevKV: true}, values: deletedKeys},
		"some":      {query: mvcc.EventQuery{PrevKV: true, Match: func(key []byte) bool { return len(key) == 1 }}, values: 10},
		"compacted": {query: mvcc.EventQuery{PrevKV: true}, compacted: deletedAt},
	} {
		healthy := &deletion{revision: deletedAt, compacted: c.compacted}
		c.query.From = deletedAt
		var got []*mvccpb.Event
		_, err := relayedTo(t, healthy).Events(t.Context(), c.query, func(_ int64, events []*mvccpb.Event) (bool, error) {
			got = events
			return true, nil
		})
		if err != nil || len(got) == 0 || withPrevious(got) != c.values || healthy.values.Load() != c.values {
			t.Errorf("%s: %d values were read and %d have arrived, want %d (%v)", name, healthy.values.Load(), withPrevious(got), c.values, err)
		}
	}
}

func TestPreviousValuesTakeLinearTime(t *testing.T) {
	healthy, all := &deletion{revision: deletedAt}, deletions()
	err := relayedTo(t, healthy).AddAllPrevious(t.Context(), all)
	if err != nil || withPrevious(all) != deletedKeys || healthy.scans.Load() > 1 {
		t.Errorf("%d values after %d scans (%v)", withPrevious(all), healthy.scans.Load(), err)
	}
}

type slowMember struct {
	Member
	starved bool
}

func (m slowMember) Starved() bool { return m.starved }

func TestOnlyAStarvedMemberReadsItsOwnPreviousValues(t *testing.T) {
	for name, c := range map[string]struct {
		starved           bool
		revision, relayed int64
	}{
		"a slow disk":        {revision: deletedAt, relayed: deletedKeys},
		"starved":            {starved: true, revision: deletedAt},
		"starved and behind": {starved: true, revision: deletedAt - 1, relayed: deletedKeys},
	} {
		healthy, all := &deletion{revision: deletedAt}, deletions()
		e := relayedTo(t, healthy)
		e.relay.member, e.local = slowMember{starved: c.starved}, &deletion{revision: c.revision}
		err := e.AddAllPrevious(t.Context(), all)
		if err != nil || withPrevious(all) != deletedKeys || healthy.values.Load() != c.relayed {
			t.Errorf("%s: %d values, of which %d were relayed, want %d (%v)", name, withPrevious(all), healthy.values.Load(), c.relayed, err)
		}
	}
}
