package main

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	// logPatience is how long a caller waits for its line. Without a wait, a crash would lose the lines that explain it.
	logPatience = 100 * time.Millisecond
	queuedLines = 1024
	// flushTimeout is how long the exit waits for an output.
	flushTimeout = 2 * time.Second
)

// logQueue keeps an output that fails or blocks from stopping the member. The zero value is ready.
type logQueue struct {
	mu      sync.Mutex
	pending []func()      // the first one is running
	drained chan struct{} // closed when pending is empty
	blocked time.Time     // when callers stop waiting for drained
}

// add runs write after the earlier ones, or drops it if the queue is full.
func (q *logQueue) add(write func()) {
	q.mu.Lock()
	if len(q.pending) == 0 {
		q.drained = make(chan struct{})
		q.blocked = time.Now().Add(logPatience)
		go q.drain()
	}
	if len(q.pending) < queuedLines {
		q.pending = append(q.pending, write)
	}
	patience := time.Until(q.blocked)
	q.mu.Unlock()
	q.flush(patience)
}

func (q *logQueue) drain() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.pending) > 0 {
		write := q.pending[0]
		q.mu.Unlock()
		write()
		q.mu.Lock()
		q.pending = q.pending[1:]
	}
	q.pending = nil
	close(q.drained)
}

func (q *logQueue) flush(timeout time.Duration) {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-time.After(timeout):
	}
}

// queuedWriter never fails, so the other outputs get a line that one has refused.
type queuedWriter struct {
	logQueue
	output io.Writer
}

func (w *queuedWriter) Write(line []byte) (int, error) {
	line = bytes.Clone(line)
	w.add(func() { _, _ = w.output.Write(line) })
	return len(line), nil
}
