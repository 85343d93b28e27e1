package rpcserver

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

const (
	grpcType = "application/grpc"
	// keptHeads is how many different sets of header fields are remembered per connection.
	keptHeads = 8
	// fieldOverhead is the size of a header field without name and value (RFC 9113, section 6.5.2).
	fieldOverhead = 32
)

// head has the header fields of requests. Requests with the same fields share one.
type head struct {
	fields []hpack.HeaderField // without grpc-timeout
	path   string
	method Method                        // nil if the request is not for one
	stream func(grpc.ServerStream) error // as above
	ctx    context.Context               // has the metadata and the peer
	length int64                         // content-length, -1 if unknown
}

// fieldReader decodes the header fields of requests.
type fieldReader struct {
	decoder *hpack.Decoder
	base    context.Context // of the connection
	methods Methods
	streams Streams
	prepare func(context.Context) context.Context
	most    int

	heads []*head // the most recent first

	// Of the block that is read.
	fields  []hpack.HeaderField
	timeout string
	size    int
}

func newFieldReader(base context.Context, config *Config) *fieldReader {
	r := &fieldReader{base: base, methods: config.Methods, streams: config.Streams, prepare: config.Prepare, most: config.MaxHeader}
	r.decoder = hpack.NewDecoder(defaultTable, r.field)
	r.decoder.SetMaxStringLength(r.most)
	return r
}

func (r *fieldReader) field(f hpack.HeaderField) {
	if r.size += len(f.Name) + len(f.Value) + fieldOverhead; r.size > r.most {
		return
	}
	if f.Name == "grpc-timeout" {
		r.timeout = f.Value
		return
	}
	f.Sensitive = false
	r.fields = append(r.fields, f)
}

// read decodes a complete block. The table of the decoder is then right for the next one, whatever
// the other results are.
func (r *fieldReader) read(block []byte) error {
	r.fields, r.timeout, r.size = r.fields[:0], "", 0
	if _, err := r.decoder.Write(block); err != nil {
		return http2.ConnectionError(http2.ErrCodeCompression)
	}
	if err := r.decoder.Close(); err != nil {
		return http2.ConnectionError(http2.ErrCodeCompression)
	}
	return nil
}

// tooLarge reports whether the block that was read has more fields than allowed.
func (r *fieldReader) tooLarge() bool { return r.size > r.most }

// head returns the fields that were read, and the time that the client gives the request, 0 if it
// has none. It is not ok if they are not those of a request.
func (r *fieldReader) head() (h *head, timeout time.Duration, ok bool) {
	if r.timeout != "" {
		if timeout, ok = parseTimeout(r.timeout); !ok {
			return nil, 0, false
		}
	}
	for i, known := range r.heads {
		if slices.Equal(known.fields, r.fields) {
			if i > 0 {
				copy(r.heads[1:i+1], r.heads[:i])
				r.heads[0] = known
			}
			return known, timeout, true
		}
	}
	if h, ok = r.newHead(); ok {
		r.heads = slices.Insert(r.heads, 0, h)
		r.heads = r.heads[:min(len(r.heads), keptHeads)]
	}
	return h, timeout, ok
}

func (r *fieldReader) newHead() (*head, bool) {
	if !validRequest(r.fields) {
		return nil, false
	}
	h := &head{fields: slices.Clone(r.fields), length: -1}
	plain := true // gRPC without what only grpc-go can do
	md := metadata.MD{}
	verb, kind := "", ""
	for _, f := range h.fields {
		switch f.Name {
		case ":method":
			verb = f.Value
		case ":path":
			h.path = f.Value
		case "content-length":
			length, err := strconv.ParseInt(f.Value, 10, 64)
			if err != nil || length < 0 {
				return nil, false
			}
			h.length = length
		case "content-type":
			kind = f.Value
		case "grpc-encoding":
			plain = plain && f.Value == "identity"
		}
		if strings.HasSuffix(f.Name, "-bin") {
			plain = false
		}
		if inMetadata(f.Name) {
			md[f.Name] = append(md[f.Name], f.Value)
		}
	}
	if plain && verb == http.MethodPost && (kind == grpcType || kind == grpcType+"+proto") {
		h.method, h.stream = r.methods[h.path], r.streams[h.path]
	}
	h.ctx = metadata.NewIncomingContext(r.base, md)
	if r.prepare != nil {
		h.ctx = r.prepare(h.ctx)
	}
	return h, true
}

// inMetadata tells which fields handlers can see, as in grpc-go.
func inMetadata(name string) bool {
	switch name {
	case ":authority", "user-agent", "content-type":
		return true
	case "te":
		return false
	}
	return !strings.HasPrefix(name, ":") && !strings.HasPrefix(name, "grpc-")
}

// validRequest checks the fields of a request as RFC 9113, section 8.2 and 8.3, says.
func validRequest(fields []hpack.HeaderField) bool {
	pseudo, regular := map[string]bool{}, false
	for _, f := range fields {
		if !strings.HasPrefix(f.Name, ":") {
			regular = true
			if !validField(f) {
				return false
			}
			continue
		}
		switch f.Name {
		case ":method", ":scheme", ":path", ":authority":
		default:
			return false
		}
		if regular || pseudo[f.Name] || f.Value == "" && f.Name != ":authority" || !httpguts.ValidHeaderFieldValue(f.Value) {
			return false
		}
		pseudo[f.Name] = true
	}
	return pseudo[":method"] && pseudo[":scheme"] && pseudo[":path"]
}

// validField checks a field that is not a pseudo-header field.
func validField(f hpack.HeaderField) bool {
	if strings.HasPrefix(f.Name, ":") || f.Name != strings.ToLower(f.Name) ||
		!httpguts.ValidHeaderFieldName(f.Name) || !httpguts.ValidHeaderFieldValue(f.Value) {
		return false
	}
	switch f.Name {
	case "connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade":
		return false
	case "te":
		return f.Value == "trailers"
	}
	return true
}

// validTrailer checks the fields after the body of a request.
func validTrailer(fields []hpack.HeaderField) bool {
	return !slices.ContainsFunc(fields, func(f hpack.HeaderField) bool { return !validField(f) })
}

// longestTimeout is the largest number of a timeout (gRPC over HTTP/2, "Timeout").
const longestTimeout = 8

func parseTimeout(text string) (time.Duration, bool) {
	units := map[byte]time.Duration{'H': time.Hour, 'M': time.Minute, 'S': time.Second, 'm': time.Millisecond, 'u': time.Microsecond, 'n': 1}
	if len(text) < 2 || len(text) > longestTimeout+1 {
		return 0, false
	}
	unit, ok := units[text[len(text)-1]]
	count, err := strconv.ParseUint(text[:len(text)-1], 10, 32)
	if !ok || err != nil {
		return 0, false
	}
	const longest = time.Duration(1<<63 - 1)
	if time.Duration(count) > longest/unit {
		return longest, true
	}
	return max(time.Duration(count)*unit, 1), true
}
