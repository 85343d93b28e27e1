// Package meter says how far a long pass over the data is, also one that musterd makes.
package meter

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
)

// interval is the time between two texts about one pass. A quick one has none.
const interval = time.Second

// New returns a function that is called with the bytes that are done and all bytes, from any goroutine.
func New(what string, say func(text string)) func(done, total int64) {
	var mu sync.Mutex
	var begun, last time.Time
	var first int64 // bytes at the first call
	return func(done, total int64) {
		mu.Lock()
		defer mu.Unlock()
		now := time.Now()
		if begun.IsZero() || done < first {
			begun, last, first = now, now, done
		}
		if now.Sub(last) < interval {
			return
		}
		last = now
		rate := float64(done-first) / now.Sub(begun).Seconds()
		text := fmt.Sprintf("%s: %s of %s, %s/s", what, size(done), size(total), size(int64(rate)))
		if rate > 0 && done < total {
			text += fmt.Sprintf(", %v left", time.Duration(math.Ceil(float64(total-done)/rate))*time.Second)
		}
		say(text)
	}
}

func size(bytes int64) string { return humanize.IBytes(uint64(max(0, bytes))) }

type key struct{}

// With returns a context for passes on the workstation.
func With(ctx context.Context, say func(text string)) context.Context {
	return context.WithValue(ctx, key{}, say)
}

// Begin is New with the function of the context, if it has one.
func Begin(ctx context.Context, what string) func(done, total int64) {
	if say, ok := ctx.Value(key{}).(func(string)); ok {
		return New(what, say)
	}
	return func(_, _ int64) {}
}

// Counter is a writer that only counts, up to about Total.
type Counter struct {
	Total int64
	Tell  func(done, total int64)
	done  int64
}

func (c *Counter) Write(p []byte) (int, error) {
	c.done += int64(len(p))
	c.Tell(c.done, max(c.done, c.Total))
	return len(p), nil
}
