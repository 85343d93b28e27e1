package rpcserver

import (
	"slices"
	"sync"
)

// maxIdle is how many goroutines wait for the next request.
const maxIdle = 1024

// workers run the handlers. They keep their goroutines: the stack of a new one has to grow several
// times for a request, which takes longer than most requests. The goroutine that became idle last is
// used first, so that the others can be ended.
type workers struct {
	mu      sync.Mutex
	idle    []chan *stream // of each goroutine that waits; a nil ends it
	least   int            // length of idle since the last trim
	stopped bool
}

func (w *workers) run(s *stream) {
	w.mu.Lock()
	last := len(w.idle) - 1
	if last < 0 {
		w.mu.Unlock()
		go w.work(s)
		return
	}
	tasks := w.idle[last]
	w.idle = w.idle[:last]
	w.least = min(w.least, last)
	w.mu.Unlock()
	tasks <- s
}

func (w *workers) work(s *stream) {
	tasks := make(chan *stream, 1)
	for s != nil {
		s.handle()
		if !w.wait(tasks) {
			return
		}
		s = receive(tasks)
	}
}

// receive waits for a task. The garbage collector halves stacks of which less than a quarter is in use, and the
// next request would have to copy the stack to a larger one. So it uses that much.
func receive(tasks chan *stream) *stream {
	var room [4 << 10]byte
	inUse(&room)
	s := <-tasks
	inUse(&room)
	return s
}

//go:noinline
func inUse(*[4 << 10]byte) {}

// wait adds a goroutine to those that are idle, unless there are enough.
func (w *workers) wait(tasks chan *stream) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped || len(w.idle) == maxIdle {
		return false
	}
	w.idle = append(w.idle, tasks)
	return true
}

// trim ends the goroutines that were idle all the time since the last call.
func (w *workers) trim() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.end(w.least)
	w.least = len(w.idle)
}

// stop ends the goroutines that wait, and others when they have handled their request.
func (w *workers) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	w.end(len(w.idle))
	w.least = 0
}

func (w *workers) end(count int) {
	for _, tasks := range w.idle[:count] {
		tasks <- nil
	}
	w.idle = slices.Delete(w.idle, 0, count)
}
