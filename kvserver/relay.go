package kvserver

import (
	"context"
	"errors"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"muster/kvserver/internal/api/relay"
	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/store/watch"
)

// relayWhenSlow starts the relay, and returns the events for the watchers. Without RedirectWhenSlow
// there is no relay.
func (s *Server) relayWhenSlow(ctx context.Context, responses *budget.Budget) watch.Source {
	own := watch.SourceOf(s.replica.Machine())
	if !s.config.RedirectWhenSlow {
		return own
	}
	relayed := prometheus.NewCounter(prometheus.CounterOpts{
		Name: "muster_redirected_requests_total", Help: "Number of requests that this member passed to another member because it was slow.",
	})
	s.metrics.registry.MustRegister(relayed)
	started := relay.New(s.replica, responses, relayed.Inc)
	s.relay.Store(started)
	s.serve("relay", func() error { started.Run(ctx, s.config.Platform); return nil })
	return started.Events(ctx, own)
}

// slowMembers are answered whatever the flags of this member are.
type slowMembers struct {
	*Server
	responses *budget.Budget
}

// Serve implements etcdapi.Config.Members.
func (s slowMembers) Serve(server *grpc.Server) {
	s.relayed = server
	relay.RegisterEvents(server, watch.SourceOf(s.replica.Machine()), s.watches, s.responses)
	relay.RegisterResults(server, s.replica.Machine())
	s.serve("requests of slow members", func() error {
		if err := server.Serve(s.replica.RelayListener()); !errors.Is(err, grpc.ErrServerStopped) {
			return err
		}
		return nil
	})
}
