package gateway

import (
	"context"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/gorilla/websocket"
)

// sockets serves a websocket as a POST: its messages are the body, and each response is a message. A message may have
// so many bytes. The headers follow the rules of etcd's proxy, grpc-websocket-proxy, which has no such limit.
func sockets(next http.Handler, messageBytes int64) http.Handler {
	upgrader := websocket.Upgrader{CheckOrigin: func(*http.Request) bool { return true }}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !websocket.IsWebSocketUpgrade(r) {
			next.ServeHTTP(w, r)
			return
		}
		answer := http.Header{}
		if strings.HasPrefix(r.Header.Get(protocolHeader), "Bearer") {
			answer.Set(protocolHeader, "Bearer")
		}
		conn, err := upgrader.Upgrade(w, r, answer)
		if err != nil {
			return // Upgrade has answered
		}
		defer conn.Close() //nolint:errcheck // all messages are written
		conn.SetReadLimit(messageBytes)

		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		body, messages := io.Pipe()
		defer messages.Close() //nolint:errcheck // a pipe has no error
		go func() {
			copyMessages(messages, conn)
			cancel()
			_ = messages.Close() // the handler would log any other end than EOF
		}()
		post := r.WithContext(ctx)
		post.Method, post.Header, post.Body, post.ContentLength = http.MethodPost, headerOf(r), body, -1
		next.ServeHTTP(&socketWriter{conn: conn, messages: messages, header: http.Header{}, cancel: cancel}, post)
	})
}

const protocolHeader = "Sec-WebSocket-Protocol"

// headerOf takes the token from where a browser can put it.
func headerOf(r *http.Request) http.Header {
	header := http.Header{}
	if _, token, found := strings.Cut(r.Header.Get(protocolHeader), "Bearer,"); found {
		header.Set("Authorization", "Bearer "+strings.TrimSpace(token))
	}
	if cookie, err := r.Cookie("token"); err == nil {
		header.Set("Authorization", "Bearer "+cookie.Value)
	}
	return header
}

// copyMessages writes each message as a line, until the websocket ends.
func copyMessages(to io.Writer, conn *websocket.Conn) {
	for {
		_, message, err := conn.NextReader()
		if err == nil {
			_, err = io.Copy(to, io.MultiReader(message, strings.NewReader("\n")))
		}
		if err != nil {
			return
		}
	}
}

// socketWriter makes one message of each Write, except that of a delimiter.
type socketWriter struct {
	conn     *websocket.Conn
	messages *io.PipeWriter // the body
	header   http.Header
	cancel   context.CancelFunc
}

// Write implements http.ResponseWriter.
func (w *socketWriter) Write(text []byte) (int, error) {
	if string(text) == "\n" {
		return len(text), nil
	}
	if err := w.conn.WriteMessage(websocket.TextMessage, text); err != nil {
		w.cancel() // the client has left, for which the handler would log an error
	}
	return len(text), nil
}

// Header implements http.ResponseWriter. A websocket has neither headers nor a status.
func (w *socketWriter) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter.
func (w *socketWriter) WriteHeader(int) {}

// Flush implements http.Flusher.
func (w *socketWriter) Flush() {}

// SetWriteDeadline is for http.ResponseController. Unlike that of the websocket, it also ends a write that has begun.
func (w *socketWriter) SetWriteDeadline(at time.Time) error {
	return w.conn.NetConn().SetWriteDeadline(at)
}

// SetReadDeadline is for http.ResponseController. It ends the body at once, and leaves the websocket open for the error.
func (w *socketWriter) SetReadDeadline(time.Time) error {
	return w.messages.CloseWithError(os.ErrDeadlineExceeded)
}
