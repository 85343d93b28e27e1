package rpcserver

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http2"
)

// unsentBody is how much of a response waits for the client before the handler has to wait.
const unsentBody = 64 << 10

// passOn passes the request to the handler for others.
func (s *stream) passOn() {
	c := s.conn
	w := &responseWriter{stream: s, header: http.Header{}}
	defer s.call.end(context.Canceled)
	ctx := context.WithValue(s, http.LocalAddrContextKey, c.raw.LocalAddr())
	if s.request.IsLarge() { // its bytes are here already, and must not wait again as if they were not
		ctx = context.WithValue(ctx, requestKey{}, &s.request)
	} else {
		s.request.Close()
	}
	if request, err := s.httpRequest(ctx); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	} else {
		c.server.config.Others.ServeHTTP(w, request)
	}
	w.finish()
}

// httpRequest returns the request as net/http has it.
func (s *stream) httpRequest(ctx context.Context) (*http.Request, error) {
	r := &http.Request{
		Proto: "HTTP/2.0", ProtoMajor: 2, Header: http.Header{}, Body: s.body, ContentLength: s.head.length,
		RemoteAddr: s.conn.raw.RemoteAddr().String(), TLS: tlsState(s.conn.raw), RequestURI: s.head.path,
	}
	for _, f := range s.head.fields {
		switch f.Name {
		case ":method":
			r.Method = f.Value
		case ":authority":
			r.Host = f.Value
		case ":path", ":scheme":
		case "host":
			if r.Host == "" {
				r.Host = f.Value
			}
		default:
			r.Header.Add(f.Name, f.Value)
		}
	}
	var err error
	r.URL, err = url.ParseRequestURI(s.head.path)
	if !strings.HasPrefix(r.Header.Get("Content-Type"), grpcType) {
		return r.WithContext(ctx), err
	}
	if err != nil {
		r.URL = &url.URL{Path: s.head.path} // gRPC has an answer for unknown methods
	}
	r.Body = grpcBody{s.body}
	return r.WithContext(ctx), nil
}

// grpcBody reports a canceled request in the form that grpc-go does not take for a broken connection.
type grpcBody struct{ io.ReadCloser }

// Read implements io.Reader.
func (b grpcBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = http2.StreamError{Code: http2.ErrCodeCancel}
	}
	return n, err
}

// responseWriter is an http.ResponseWriter for one request.
type responseWriter struct {
	stream  *stream
	header  http.Header
	started bool
}

var errEnded = errors.New("the client does not wait for the response any more")

// Header implements http.ResponseWriter.
func (w *responseWriter) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter.
func (w *responseWriter) WriteHeader(code int) {
	if w.started {
		return
	}
	w.started = true
	s := w.stream
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if s.ended {
		return
	}
	o := &s.conn.output
	block := appendStatus(o.encoder.begin(nil), code)
	trailers := w.header["Trailer"]
	for name, values := range w.header {
		if name == "Trailer" || strings.HasPrefix(name, http.TrailerPrefix) || contains(trailers, name) {
			continue
		}
		for _, value := range values {
			block = appendField(block, strings.ToLower(name), value)
		}
	}
	o.fields(s.id, block, false)
}

func contains(names []string, name string) bool {
	for _, each := range names {
		if http.CanonicalHeaderKey(each) == name {
			return true
		}
	}
	return false
}

// Write implements io.Writer. It waits while the client has not taken enough of the response.
func (w *responseWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	s := w.stream
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	for s.unsent(unsentBody) == unsentBody && !s.ended {
		c.resume(s)
		c.flush()
		if s.unsent(unsentBody) == unsentBody && !s.ended {
			s.written.Wait()
		}
	}
	if s.ended {
		return 0, errEnded
	}
	switch {
	case len(p) >= partSize: // in reused parts, or a snapshot would leave its whole size as garbage
		parted := &Encoded{}
		parted.addPart()
		parted.write(p)
		s.sendParts(parted.rest[0], parted.rest[1:])
	case s.part == nil && len(s.rest) == 0:
		s.data = append(s.data, p...)
	case len(p) > 0:
		s.rest = append(s.rest, slices.Clone(p))
	}
	return len(p), nil
}

// Flush implements http.Flusher.
func (w *responseWriter) Flush() {
	w.WriteHeader(http.StatusOK)
	s := w.stream
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	s.conn.resume(s)
	s.conn.flush()
}

// finish sends the rest of the response.
func (w *responseWriter) finish() {
	w.WriteHeader(http.StatusOK)
	s := w.stream
	_ = s.body.Close()
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if !s.returned() {
		return
	}
	s.finish(w.trailer)
}

// trailer has the fields that the handler has announced or marked as those after the body.
func (w *responseWriter) trailer(e *fieldEncoder) []byte {
	block := e.begin(nil)
	for name, values := range w.header {
		plain, marked := strings.CutPrefix(name, http.TrailerPrefix)
		if !marked && !contains(w.header["Trailer"], name) {
			continue
		}
		for _, value := range values {
			block = appendField(block, strings.ToLower(plain), value)
		}
	}
	return block
}
