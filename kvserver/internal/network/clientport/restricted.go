package clientport

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
)

// Restriction keeps some clients away from gRPC and from the Handler. It is decided once for each
// connection, before the first request is read.
type Restriction struct {
	// Applies reports whether a client is restricted; nil if none is.
	Applies func(tls.ConnectionState) bool
	// Handler answers every request of such a client.
	Handler http.Handler
}

// newRestrictedServer returns nil if no client is restricted.
func newRestrictedServer(config Config) *http.Server {
	if config.TLS == nil || config.Restriction.Applies == nil {
		return nil
	}
	return &http.Server{
		Handler: config.Restriction.Handler, ReadHeaderTimeout: config.OpenTimeout, IdleTimeout: idleTimeout,
		ErrorLog: slog.NewLogLogger(config.Logger.Handler(), slog.LevelDebug),
	}
}

// restricts reports whether the client of a connection is restricted.
func (l *openingListener) restricts(conn net.Conn) bool {
	secured, ok := conn.(*tls.Conn)
	return ok && l.config.Restriction.Applies != nil && l.config.Restriction.Applies(secured.ConnectionState())
}

// restrictedListener passes on the connections of restricted clients.
type restrictedListener struct{ *openingListener }

// Accept implements net.Listener.
func (l restrictedListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.restricted:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}
