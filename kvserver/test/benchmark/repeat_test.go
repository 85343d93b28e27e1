package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// lateTimer is a context that does not end at its deadline.
type lateTimer struct {
	context.Context
	deadline time.Time
}

func (c *lateTimer) Deadline() (time.Time, bool) { return c.deadline, true }

func TestOnlyATimeoutBeforeTheEndIsAnError(t *testing.T) {
	for name, test := range map[string]struct {
		end  func(ctx *lateTimer, cancel func())
		want error
	}{
		"before the end":     {func(*lateTimer, func()) {}, rpctypes.ErrTimeout},
		"after the deadline": {func(ctx *lateTimer, _ func()) { ctx.deadline = time.Now() }, nil},
		"after a cancel":     {func(_ *lateTimer, cancel func()) { cancel() }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			inner, cancel := context.WithCancel(t.Context())
			defer cancel()
			ctx := &lateTimer{inner, time.Now().Add(time.Hour)}
			const failing = 3
			requests := 0
			err := repeat(ctx, func(context.Context) error {
				if requests++; requests < failing {
					return nil
				}
				test.end(ctx, cancel)
				return rpctypes.ErrTimeout
			})
			if !errors.Is(err, test.want) || requests != failing {
				t.Errorf("%v after %d requests, want %v after %d", err, requests, test.want, failing)
			}
		})
	}
}
