package archive

import "context"

// job runs one function at a time in the background. The zero value runs none.
type job[T any] struct {
	cancel context.CancelFunc
	done   chan struct{}
	result T
	err    error
}

// start runs a function until it returns or is stopped, also beyond the end of the context.
func (j *job[T]) start(ctx context.Context, run func(context.Context) (T, error)) {
	ctx, j.cancel = context.WithCancel(context.WithoutCancel(ctx))
	j.done = make(chan struct{})
	go func() {
		defer close(j.done)
		j.result, j.err = run(ctx)
	}()
}

// running is true from start until wait or stop.
func (j *job[T]) running() bool { return j.done != nil }

func (j *job[T]) finished() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

func (j *job[T]) wait() (T, error) {
	<-j.done
	j.cancel()
	j.done = nil
	return j.result, j.err
}

// stop cancels the function, and discards its result.
func (j *job[T]) stop() {
	if j.running() {
		j.cancel()
		_, _ = j.wait()
	}
}

// longestPause is in intervals.
const longestPause = 31

// backoff doubles the number of intervals between two attempts.
type backoff struct{ pause, left int }

// over is called once in an interval, and reports whether to make an attempt.
func (b *backoff) over() bool {
	if b.left > 0 {
		b.left--
		return false
	}
	b.left, b.pause = b.pause, min(2*b.pause+1, longestPause)
	return true
}
