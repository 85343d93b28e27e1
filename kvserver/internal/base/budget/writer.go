package budget

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"
)

// textFactor is about how many times the size of its JSON a response takes, with the form from which that was made.
const textFactor = 2

// ErrOverBudget ends a read that has to wait for its turn. No client gets it.
var ErrOverBudget = errors.New("the memory for large responses is in use")

// Writer is an http.ResponseWriter that keeps a share of the budget until a large response is written. Each Write is one response.
type Writer struct {
	http.ResponseWriter
	// Whole passes a response on in one Write, as a websocket needs it.
	Whole bool

	budget *Budget
	conn   string // the address of the client
	hold   *Hold  // of the next Write, or nil

	mu    sync.Mutex
	ended bool // the ResponseWriter must not be used any more
}

// NewWriter returns the writer for a request. Close it before the handler ends.
func (b *Budget) NewWriter(w http.ResponseWriter, r *http.Request) *Writer {
	return &Writer{ResponseWriter: w, budget: b, conn: r.RemoteAddr}
}

// Receive returns the context for a unary gRPC request in this process whose response is written next. Call take after it.
func (w *Writer) Receive(ctx context.Context) (_ context.Context, take func()) {
	ctx, receiver := w.budget.Receive(ctx, w.conn)
	return ctx, func() { w.hold = receiver.Take() }
}

// Build runs the read whose response is written next. The read reports the KeyMemory of each key, and ends if collect
// returns an error. It is then run again in its turn.
func (w *Writer) Build(ctx context.Context, read func(collect func(bytes int) error) error) error {
	for {
		uncharged := 0
		err := read(func(bytes int) error {
			if uncharged += receiverFactor * bytes; uncharged < Free {
				return nil
			}
			if w.hold == nil {
				w.hold = w.budget.Hold(w.conn)
			}
			if !w.hold.Grow(int64(uncharged)) {
				return ErrOverBudget
			}
			uncharged = 0
			return nil
		})
		if errors.Is(err, ErrOverBudget) {
			if err = w.hold.Wait(ctx); err == nil {
				continue
			}
		}
		if err != nil {
			w.release()
		} else if w.hold != nil {
			w.hold.keepFor(w)
			w.hold.Built()
		}
		return err
	}
}

// keepFor makes the memory return only with the last byte.
func (h *Hold) keepFor(owner any) {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	h.owner = owner
}

// Write implements http.ResponseWriter.
func (w *Writer) Write(text []byte) (written int, _ error) {
	if memory := textFactor * len(text); w.hold == nil && memory > Free {
		w.hold = w.budget.Charge(w.conn, w, int64(memory))
	}
	if w.hold == nil {
		return w.ResponseWriter.Write(text)
	}
	defer w.release()
	w.hold.Sending(len(text))
	w.hold.OnStall(w.abort)
	step := Free
	if w.Whole {
		step = max(step, len(text))
	}
	for part := range slices.Chunk(text, step) {
		n, err := w.ResponseWriter.Write(part)
		if written += n; err != nil {
			return written, err
		}
		w.hold.Sent(n)
	}
	return written, nil
}

// Unwrap is for http.ResponseController.
func (w *Writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *Writer) abort() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.ended {
		_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now()) // the connection may be closed
	}
}

func (w *Writer) release() {
	if w.hold != nil {
		w.hold.Release()
		w.hold = nil
	}
}

// Close releases what was not written.
func (w *Writer) Close() {
	w.release()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended = true
}
