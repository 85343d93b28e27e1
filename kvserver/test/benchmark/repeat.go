package main

import (
	"context"
	"time"
)

// repeat does the work until it fails or ctx ends. A request that fails after the end is no error.
func repeat(ctx context.Context, work func(context.Context) error) error {
	for !ended(ctx) {
		if err := work(ctx); err != nil && !ended(ctx) {
			return err
		}
	}
	return nil
}

// ended also reads the clock. A server gets the deadline with each request, and on a busy machine its
// "request timed out" can arrive before the timer of ctx has fired.
func ended(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return ctx.Err() != nil || limited && !time.Now().Before(deadline)
}
