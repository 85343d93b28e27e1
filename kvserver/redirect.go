package kvserver

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"muster/kvserver/internal/redirect"
)

// redirectWhenSlow starts the redirector. Without RedirectWhenSlow it returns nil.
func (s *Server) redirectWhenSlow(ctx context.Context) *redirect.Redirector {
	if !s.config.RedirectWhenSlow {
		return nil
	}
	refused := prometheus.NewCounter(prometheus.CounterOpts{
		Name: "muster_redirected_requests_total", Help: "Number of requests and streams that this member sent to other members because it was slow.",
	})
	s.metrics.registry.MustRegister(refused)
	redirector := redirect.New(s.replica, refused.Inc, s.config.Logger)
	s.serve("redirection of clients", func() error { redirector.Run(ctx); return nil })
	return redirector
}
