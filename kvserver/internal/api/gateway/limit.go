package gateway

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"

	"muster/kvserver/hint"
	"muster/kvserver/internal/base/budget"
)

// jsonOverhead is how many times the largest gRPC message a request may have as JSON. Base64 needs four thirds.
const jsonOverhead = 4

// tooMuch has the fix in its text, because the client gets nothing else.
func tooMuch(subject string, limit int64, fix string) error {
	return errors.New(hint.Line(hint.Add(fmt.Errorf("musterd: %s more than %d bytes of JSON", subject, limit), "%s", fix)))
}

// limitedJSON refuses a request as soon as it has too many bytes. A stream can have any number of requests.
type limitedJSON struct {
	runtime.Marshaler
	bytes int64
}

// NewDecoder implements runtime.Marshaler.
func (m limitedJSON) NewDecoder(body io.Reader) runtime.Decoder {
	limited := &io.LimitedReader{R: body}
	decoder := m.Marshaler.NewDecoder(limited)
	return runtime.DecoderFunc(func(into any) error {
		if counted, ok := body.(*countedBody); ok {
			counted.release(false) // the earlier request of a stream has been passed on
		}
		limited.N = m.bytes
		err := decoder.Decode(into)
		if err != nil && limited.N == 0 {
			return tooMuch("the request has", m.bytes, "send less, or raise --max-request-bytes")
		}
		return err
	})
}

// maxOpen is how many bytes of JSON the open requests may have together, before large ones are refused. They cannot
// wait: net/http gives the requests of a connection one window, which those that wait would use up.
const maxOpen = 64 << 20

func limitOpen(next http.Handler, limit int64) http.Handler {
	var all atomic.Int64
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := &countedBody{ReadCloser: r.Body, all: &all, limit: limit}
		defer body.release(true)
		r = r.WithContext(r.Context()) // a copy
		r.Body = body
		next.ServeHTTP(w, r)
	})
}

// countedBody adds what is read of one request to the sum of all.
type countedBody struct {
	io.ReadCloser
	all   *atomic.Int64
	limit int64

	mu    sync.Mutex
	own   int64
	ended bool // the reader of a stream can outlast its handler
}

// Read implements io.Reader.
func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ended {
		return n, err
	}
	if b.own += int64(n); b.all.Add(int64(n)) > b.limit && b.own > budget.Free {
		return 0, tooMuch("the open requests have", b.limit, "send fewer at a time")
	}
	return n, err
}

func (b *countedBody) release(ended bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.all.Add(-b.own)
	b.own, b.ended = 0, b.ended || ended
}
