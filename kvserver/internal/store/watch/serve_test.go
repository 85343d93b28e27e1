package watch

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"
)

func TestServeReadsOnePartAhead(t *testing.T) {
	const events = 3*batchRevisions + 3
	b := newBed(t, Options{})
	for i := range events {
		b.apply(fmt.Sprintf("put a %d", i))
	}
	s := b.stream()
	s.create(from(1, key("a")))
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	complete, sent := errors.New("all events were sent"), 0
	read := func() int64 {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.watchers[0].next - 2
	}
	err := s.Serve(ctx, func(responses []Response) error {
		for _, r := range responses {
			for _, e := range r.Events {
				if sent++; e.Kv.Version != int64(sent) {
					return fmt.Errorf("event %d has version %d", sent, e.Kv.Version)
				}
			}
		}
		want := int64(min(sent+batchRevisions, events))
		for end := time.Now().Add(patience); read() != want; runtime.Gosched() {
			if time.Now().After(end) {
				return fmt.Errorf("%d events are read while %d are sent, want %d", read(), sent, want)
			}
		}
		if sent == events {
			return complete
		}
		return nil
	})
	if !errors.Is(err, complete) {
		t.Fatal(err)
	}
}
