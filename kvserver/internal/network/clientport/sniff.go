package clientport

import (
	"crypto/tls"
	"io"
	"net/http"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// maxStart bounds what is kept of a connection while it is not known to be
// gRPC, in bytes, and maxStartFrame one frame of that.
const (
	maxStart      = 64 << 10
	maxStartFrame = 16 << 10
)

// grpcType begins the content type of gRPC requests.
const grpcType = "application/grpc"

// isGRPC reads the start of a connection up to the first request and reports whether
// that is a gRPC request; it is a cmux.MatchWriter. It sends SETTINGS, because some
// clients wait for them before their first request.
//
// A gRPC client may connect long before its first request, and send pings that need
// an answer. A client that sends pings, or too much data before a request, is
// therefore passed to the gRPC server: the rest of the stream must not be buffered
// here.
//
// With TLS, a connection of a proxy does not count as gRPC, because other requests may
// follow. The HTTP server passes on what is gRPC; see withGRPC.
//
// A client that sends nothing in time is disconnected. It may speak gRPC later, as one
// does whose process was busy, and would then get answers of the HTTP server.
func isGRPC(w io.Writer, r io.Reader) bool {
	start := &io.LimitedReader{R: r, N: maxStart}
	isHTTP2, err := startsHTTP2(start)
	if conn, ok := w.(io.Closer); ok && err != nil {
		_ = conn.Close()
	}
	if !isHTTP2 {
		return false
	}
	secure := false
	if conn, ok := w.(*openingConn); ok {
		conn.showed() // an idle client is a good one from here on
		_, secure = conn.Conn.(*tls.Conn)
	}
	framer := http2.NewFramer(w, start)
	framer.SetMaxReadFrameSize(maxStartFrame)
	fields := newHeaderReader()
	greeted := false
	for {
		frame, err := framer.ReadFrame()
		if err != nil {
			return start.N <= 0 // else the connection has ended
		}
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if greeted || frame.IsAck() {
				continue
			}
			greeted = true
			// Go's HTTP server announces this next, and curl ends a connection on which it changes.
			if framer.WriteSettings(http2.Setting{ID: http2.SettingNoRFC7540Priorities, Val: 1}) != nil {
				return false
			}
		case *http2.HeadersFrame:
			if fields.read(frame.HeaderBlockFragment()) || frame.HeadersEnded() {
				return fields.grpc && !(secure && fields.proxied)
			}
		case *http2.ContinuationFrame:
			if fields.read(frame.HeaderBlockFragment()) || frame.HeadersEnded() {
				return fields.grpc && !(secure && fields.proxied)
			}
		case *http2.PingFrame, *http2.DataFrame, *http2.RSTStreamFrame, *http2.GoAwayFrame:
			return true
		}
	}
}

// startsHTTP2 returns an error if the connection ends, or is too slow, before it is known.
func startsHTTP2(r io.Reader) (bool, error) {
	var start [len(http2.ClientPreface)]byte
	for read := 0; read < len(start); {
		n, err := r.Read(start[read:])
		read += n
		if string(start[:read]) != http2.ClientPreface[:read] {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}

// headerReader looks for the content type and a proxy in a block of header fields.
type headerReader struct {
	decoder       *hpack.Decoder
	grpc, proxied bool
}

func newHeaderReader() *headerReader {
	h := &headerReader{}
	h.decoder = hpack.NewDecoder(4<<10, func(field hpack.HeaderField) {
		switch field.Name {
		case "content-type":
			h.grpc = strings.HasPrefix(field.Value, grpcType)
		case "forwarded", "via", "x-forwarded-for", "x-forwarded-proto":
			h.proxied = true
		}
	})
	h.decoder.SetMaxStringLength(maxStart)
	return h
}

// read reports whether nothing more can be read.
func (h *headerReader) read(fragment []byte) bool {
	_, err := h.decoder.Write(fragment)
	return err != nil
}

// withGRPC passes gRPC requests to the server. A connection that has begun with another
// request can carry them: proxies use one for all their clients.
func withGRPC(server, other http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"), grpcType) {
			server.ServeHTTP(w, r)
			return
		}
		other.ServeHTTP(w, r)
	})
}
