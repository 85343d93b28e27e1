package kvserver

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"muster/kvserver/internal/api/httpapi"
	"muster/kvserver/internal/network/clientport"
	"muster/kvserver/sockets"
	"muster/kvserver/tlsfiles"
)

// listenClients opens the ports for clients and for metrics. As in etcd, HTTP has
// its own ports or shares those of gRPC.
func (s *Server) listenClients(clientTLS *tls.Config, web httpapi.Config) error {
	handler := httpapi.NewClientHandler(web)
	monitoring := clientport.Restriction{Applies: tlsfiles.IsMonitoring, Handler: httpapi.NewMonitoringHandler(web)}
	shared := handler
	if len(s.config.ListenClientHTTPURLs) > 0 {
		shared = nil
	}
	for _, at := range endpoints(s.config.ListenClientURLs) {
		if err := s.listenClient(at, clientTLS, monitoring, shared, s.rpc); err != nil {
			return err
		}
	}
	for _, at := range endpoints(s.config.ListenClientHTTPURLs) {
		if err := s.listenClient(at, clientTLS, monitoring, handler, nil); err != nil {
			return err
		}
	}
	for _, raw := range s.config.ListenMetricsURLs {
		if err := s.listenMetrics(raw, clientTLS, httpapi.NewMetricsHandler(web)); err != nil {
			return err
		}
	}
	if err := s.sockets.Close(); err != nil {
		s.config.Logger.Warn("some sockets passed by systemd are not used", "error", err)
	}
	return nil
}

// endpoint is an address that serves clients with TLS, without TLS, or both.
type endpoint struct {
	address       string
	secure, plain bool
}

// endpoints returns the addresses of the URLs in their order. As in etcd, an http and
// an https URL can have the same address.
func endpoints(urls []string) []endpoint {
	var all []endpoint
	for _, raw := range urls {
		address := sockets.Address(raw)
		i := slices.IndexFunc(all, func(e endpoint) bool { return e.address == address && !strings.HasSuffix(address, ":0") })
		if i < 0 {
			i, all = len(all), append(all, endpoint{address: address})
		}
		all[i].secure = all[i].secure || sockets.Secure(raw)
		all[i].plain = all[i].plain || !sockets.Secure(raw)
	}
	return all
}

func (s *Server) listenClient(at endpoint, clientTLS *tls.Config, monitoring clientport.Restriction, handler http.Handler, server clientport.RPC) error {
	if at.plain && clientTLS != nil {
		s.config.Logger.Warn("this address serves clients without TLS, although a certificate is configured", "address", at.address)
	}
	if !at.secure {
		clientTLS = nil
	}
	port, err := clientport.Listen(at.address, clientport.Config{
		TLS: clientTLS, Secured: s.trackClient, Plain: at.plain, Handler: handler, Restriction: monitoring, Logger: s.config.Logger, Sockets: s.sockets.Listen,
		Intake: s.intake, MaxConns: maxClients(), MaxConcurrentStreams: s.config.MaxConcurrentStreams,
		Refused: func(conn net.Conn, err error) { s.clientCerts.TrackRefusal(conn, err, clientTLS) },
	})
	if err != nil {
		return err
	}
	s.clients = append(s.clients, port)
	s.serve("clients", func() error { return port.Serve(server) })
	return nil
}

// listenMetrics serves health and metrics. As in etcd, an https URL uses the
// certificate and the client authentication of the client port.
func (s *Server) listenMetrics(raw string, clientTLS *tls.Config, handler http.Handler) error {
	listener, err := s.sockets.Listen(sockets.Split(sockets.Address(raw)))
	if err != nil {
		return fmt.Errorf("listen for metrics on %s: %w", raw, err)
	}
	if sockets.Secure(raw) {
		listener = tls.NewListener(listener, clientTLS)
	}
	var conns probeConns
	server := &http.Server{
		Handler: handler, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 5 * time.Minute,
		ErrorLog: slog.NewLogLogger(s.config.Logger.Handler(), slog.LevelDebug),
		ConnState: func(conn net.Conn, state http.ConnState) {
			conns.note(conn, state)
			if secured, ok := conn.(*tls.Conn); ok && state == http.StateActive {
				s.trackClient(secured)
			}
		},
	}
	s.probes = append(s.probes, server)
	s.serve("metrics", func() error { return server.Serve(listener) })
	return nil
}

// trackClient is called with each connection of a client that has TLS, after the handshake.
func (s *Server) trackClient(conn *tls.Conn) {
	s.reviewed(conn)
	s.clientCerts.Track(conn)
}
