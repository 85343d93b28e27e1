package intake

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"
)

// textFactor is how many times its size a request counts as JSON or as a form, which is decoded and encoded once more than a message.
const textFactor = 2

// Body is the body of an HTTP request. It counts what is read, and waits for the admission of a large request.
type Body struct {
	Request
	from  io.Reader
	ctx   context.Context
	http1 bool

	// Only the reader uses these.
	expected int64 // bytes that the rest of the body has at most
	known    bool  // the request has that many
	most     int64
	read     int64
	asked    bool

	mu      sync.Mutex
	writer  http.ResponseWriter // nil once the handler has ended
	refusal error
}

// NewBody returns the body of a request, of which the caller reads at most so many bytes before Next. Close it before the handler ends.
func NewBody(w http.ResponseWriter, r *http.Request, most int64) *Body {
	b := &Body{from: r.Body, ctx: r.Context(), http1: r.ProtoMajor == 1, writer: w, most: most, expected: most}
	if r.ContentLength >= 0 {
		b.expected, b.known = min(r.ContentLength, most), true
	}
	b.Begin(SenderOf(b.ctx), b)
	return b
}

// Read implements io.Reader. After an error, Refusal says whether the account has caused it.
func (b *Body) Read(p []byte) (int, error) {
	if isLarge := b.read >= Window || b.known && b.expected > Window; isLarge && !b.asked {
		b.asked = true
		if err := b.Await(b.ctx, textFactor*int(b.expected)); err != nil {
			b.discard()
			return 0, b.Refuse(err)
		}
	}
	if b.read > b.most { // what follows a request must not keep its admission for ever
		return 0, &http.MaxBytesError{Limit: b.most}
	}
	n, err := b.from.Read(p[:min(len(p), Window)])
	b.read += int64(n)
	if refusal := b.Received(n); refusal != nil {
		return 0, b.Refuse(refusal)
	}
	return n, err
}

// discard reads the rest of a refused request for a moment. Otherwise net/http closes an HTTP/1 connection while the
// client still writes, and most clients then report a broken connection instead of the status.
func (b *Body) discard() {
	if b.known && b.http1 && b.setDeadline(time.Now().Add(2*time.Second)) {
		_, _ = io.CopyN(io.Discard, b.from, b.expected) // the refusal is the error
	}
}

// Complete returns what was reserved for a request of unknown length, which has turned out to have so many bytes.
func (b *Body) Complete(bytes int) { b.Shrink(textFactor * bytes) }

// Next releases a request of a stream, and begins the next one.
func (b *Body) Next() {
	b.Release()
	b.read, b.asked, b.known = 0, false, false
}

// Refuse records the first reason for which the request is not handled, and returns the given one.
func (b *Body) Refuse(reason error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.refusal == nil {
		b.refusal = reason
	}
	return reason
}

// Refusal returns what Refuse has recorded. Decoders pass on only the text of an error.
func (b *Body) Refusal() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.refusal
}

// Abort implements Source.
func (b *Body) Abort() {
	_ = b.Refuse(ErrBusy)
	b.setDeadline(time.Now())
}

func (b *Body) setDeadline(at time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.writer != nil && http.NewResponseController(b.writer).SetReadDeadline(at) == nil
}

// Close implements io.Closer. It releases the request.
func (b *Body) Close() error {
	b.mu.Lock()
	b.writer = nil
	b.mu.Unlock()
	b.Request.Close()
	return nil
}
