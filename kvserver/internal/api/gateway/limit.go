package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc/status"

	"muster/kvserver/hint"
	"muster/kvserver/internal/base/intake"
)

// jsonOverhead is how many times the largest gRPC message a request may have as JSON. Base64 needs four thirds.
const jsonOverhead = 4

// countedJSON decodes the requests of an exchange within the account. A stream can have any number of requests.
type countedJSON struct {
	runtime.Marshaler
	maxMessage int
}

// NewDecoder implements runtime.Marshaler.
func (m countedJSON) NewDecoder(body io.Reader) runtime.Decoder {
	e := body.(*exchange)
	var ahead []byte // was read with the last request
	first := true
	return runtime.DecoderFunc(func(into any) (err error) {
		if !first {
			e.Next() // the last request has been passed on
		}
		var text json.RawMessage
		if text, ahead, err = m.read(e, ahead); err == nil {
			e.Complete(len(text))
			if err = e.BeforeJSON(e.ctx, text, m.maxMessage); err != nil {
				_ = e.Refuse(err)
			}
		}
		if first = false; e.Refusal() != nil {
			e.cancel() // a stream would otherwise go on, and ignore all further requests
			return e.Refusal()
		}
		if err != nil {
			e.Release()
			return err
		}
		return m.Unmarshal(text, into)
	})
}

// read returns the next request, and what follows it. Each request has a decoder of its own, which would keep its largest buffer.
func (m countedJSON) read(body io.Reader, ahead []byte) (text json.RawMessage, rest []byte, err error) {
	limit := jsonOverhead * int64(m.maxMessage)
	earlier := bytes.NewReader(ahead)
	limited := &io.LimitedReader{R: io.MultiReader(earlier, body), N: limit}
	decoder := json.NewDecoder(limited)
	if err := decoder.Decode(&text); err != nil {
		if limited.N == 0 { // the fix is in the text, because the client gets nothing else
			tooLarge := fmt.Errorf("musterd: the request has more than %d bytes of JSON", limit)
			err = errors.New(hint.Line(hint.Add(tooLarge, "send less, or raise --max-request-bytes")))
		}
		return nil, nil, err
	}
	rest, err = io.ReadAll(io.MultiReader(decoder.Buffered(), earlier))
	return text, rest, err
}

// refusalOr returns the refusal of the request if it has one. The generated code takes every error of a decoder for an
// invalid request, which clients do not retry.
func refusalOr(ctx context.Context, err error) error {
	if e, ok := ctx.Value(exchangeKey{}).(*exchange); ok && e.Refusal() != nil {
		return e.Refusal()
	}
	return err
}

func writeError(ctx context.Context, mux *runtime.ServeMux, m runtime.Marshaler, w http.ResponseWriter, r *http.Request, err error) {
	if err = refusalOr(ctx, err); errors.Is(err, intake.ErrBusy) {
		w.Header().Set("Retry-After", "1")
	}
	runtime.DefaultHTTPErrorHandler(ctx, mux, m, w, r, err)
}

func streamError(ctx context.Context, err error) *status.Status {
	return status.Convert(refusalOr(ctx, err))
}
