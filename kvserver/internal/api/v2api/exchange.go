package v2api

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"

	"google.golang.org/grpc/status"

	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/base/intake"
)

// exchange is the memory of one request and of its response.
type exchange struct {
	*budget.Writer
	body *intake.Body
	// ctx ends when the client leaves. A list may wait longer for its turn than Config.Timeout.
	ctx context.Context
}

type exchangeKey struct{}

// counted reads the body of each request within the account, before anything parses it.
func (c *core) counted(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		const most = maxBody + 1 // so that the parser refuses a longer one in its own words
		e := &exchange{c.Responses.NewWriter(w, r), intake.NewBody(w, r, most), r.Context()}
		defer e.body.Close() //nolint:errcheck // it has no error
		defer e.Close()
		r = r.WithContext(context.WithValue(r.Context(), exchangeKey{}, e))
		text, err := io.ReadAll(io.LimitReader(e.body, most))
		switch {
		case errors.Is(e.body.Refusal(), intake.ErrBusy):
			w.Header().Set("Retry-After", "1")
			c.writeError(w, r, refuse(http.StatusServiceUnavailable, status.Convert(intake.ErrBusy).Message()))
		case err != nil:
			c.writeError(w, r, refuse(http.StatusBadRequest, err.Error()))
		default:
			e.body.Arrived()
			e.body.Complete(len(text))
			r.Body = io.NopCloser(bytes.NewBuffer(text))
			next.ServeHTTP(e, r)
		}
	})
}

// WriteHeader implements http.ResponseWriter. It releases the request: a watch, or a client that does not read its
// response, must not keep others from sending.
func (e *exchange) WriteHeader(code int) {
	e.body.Release()
	e.Writer.WriteHeader(code)
}

// Write implements http.ResponseWriter.
func (e *exchange) Write(text []byte) (int, error) {
	e.body.Release()
	return e.Writer.Write(text)
}
