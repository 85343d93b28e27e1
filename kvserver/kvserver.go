// Package kvserver wires a member together: it opens the parts, starts them in
// order, and stops them in reverse.
package kvserver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"muster/kvserver/archive"
	"muster/kvserver/internal/api/etcdapi"
	"muster/kvserver/internal/api/gateway"
	"muster/kvserver/internal/api/httpapi"
	"muster/kvserver/internal/api/relay"
	"muster/kvserver/internal/api/slowperiod"
	"muster/kvserver/internal/api/token"
	"muster/kvserver/internal/api/v2api"
	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/base/intake"
	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/lease"
	"muster/kvserver/internal/maintenance/comparemembers"
	"muster/kvserver/internal/maintenance/corruptcheck"
	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/network/clientcerts"
	"muster/kvserver/internal/network/clientport"
	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/internal/network/rpcserver"
	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/watch"
	"muster/kvserver/sockets"
	"muster/kvserver/tlsfiles"
)

// stopTimeout is how long requests under way may take while the member stops.
const stopTimeout = 2 * time.Second

// ErrRemoved is why a member stops, or does not start, that was removed from
// its cluster.
var ErrRemoved = peerport.ErrRemoved

// Server is a running member.
type Server struct {
	config  Config
	replica *replica.Replica
	keeper  *lease.Keeper
	watches *watch.Registry
	grpc    *grpc.Server
	front   *rpcserver.Server // nil if clients connect to grpc
	rpc     clientport.RPC    // what clients connect to
	intake  *intake.Account
	gateway *gateway.Gateway // nil if it is off
	v2      *v2api.API       // nil if it is off
	clients []*clientport.Port
	probes  []*http.Server
	metrics *memberMetrics
	peerTLS *tls.Config // nil without TLS
	sockets *sockets.Sockets
	started time.Time
	load    *periodic.Load
	slow    *slowperiod.Recorder
	checker *comparemembers.Checker
	// backupProbe and backup are nil without a continuous backup.
	backupProbe http.Handler
	backup      *archive.Writer
	relay       atomic.Pointer[relay.Relay] // holds nil if it is off
	relayed     *grpc.Server                // for the requests of slow members
	reviewed    func(*tls.Conn)             // tells the review of connections of a client
	clientCerts clientcerts.Clients
	failed      chan error
	serving     sync.WaitGroup
	stop        context.CancelFunc // ends what Close does not end otherwise
}

// Start is StartContext for a start that nobody interrupts.
func Start(config Config) (*Server, error) {
	return StartContext(context.Background(), config)
}

// StartContext runs a member. It returns once the member listens; see Ready.
// One that joins a running cluster waits until it is added there, or ctx ends;
// after the start ctx has no meaning.
func StartContext(start context.Context, config Config) (*Server, error) {
	if err := config.check(); err != nil {
		return nil, err
	}
	loaded := &startInputs{config: &config, connections: &tlsfiles.Connections{Platform: config.Platform}}
	defer loaded.close()
	var err error
	for _, step := range loaded.steps(start) {
		if err = step(); err != nil {
			return nil, err
		}
	}
	origin, known, replicaConfig := loaded.origin, loaded.known, loaded.replica
	origin.apply(&replicaConfig)
	if config.InitialClusterState == stateExisting {
		if replicaConfig, err = replica.Discover(start, replicaConfig); err != nil {
			return nil, err
		}
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &Server{config: config, started: time.Now(), failed: make(chan error, 1), stop: stop, reviewed: loaded.trackClient}
	s.sockets = sockets.New(sockets.Options{ReusePort: config.SocketReusePort, Inherited: config.Inherited})
	replicaConfig.Sockets = s.sockets.Listen
	replicaConfig.Relays = func() bool { return s.relay.Load().Route().Relays() }
	s.metrics, s.peerTLS = newMetrics(config), replicaConfig.ServerTLS
	replicaConfig.Metrics = s.metrics.replica
	s.load = &periodic.Load{Requests: s.requests, Quota: config.quota()}
	replicaConfig.Load = s.load
	var leases *lease.Service
	var hashes *corruptcheck.Service
	var comparisons *comparemembers.Service
	replicaConfig.PeerServices = append(replicaConfig.PeerServices, func(registrar grpc.ServiceRegistrar) {
		leases = lease.NewService(registrar)
		hashes = corruptcheck.NewService(registrar)
		comparisons = comparemembers.NewService(registrar)
	})
	if s.replica, err = replica.Start(start, replicaConfig); err != nil {
		stop()
		return nil, origin.explain(err)
	}
	if err := config.forgetWrongData(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.findWrongData(ctx, comparisons)
	if err := s.keepLeases(ctx, leases); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	if err := s.compareMembers(ctx, hashes, known != nil && known.Founded); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	if err := s.compactAutomatically(ctx); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.compactNearQuota(ctx)
	if err := s.archive(ctx); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.serve("review of connections", func() error { loaded.connections.Run(ctx); return nil })
	s.serve("v2 key expiry", func() error { s.expireV2(ctx); return nil })
	if err := s.listen(ctx, loaded.clientTLS); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// keepLeases starts timing the leases, for this member's clients and, while it
// leads, for everybody's.
func (s *Server) keepLeases(ctx context.Context, leases *lease.Service) error {
	keeper, err := lease.NewKeeper(lease.Config{
		Replica: s.replica, Confirm: s.replica.Confirm, Revoking: s.replica.Revoking, Leases: s.replica.Machine().Leases(),
		Extension: s.config.ElectionTimeout, Metrics: s.metrics.leases, Logger: s.config.Logger,
	})
	if err != nil {
		return fmt.Errorf("load the leases: %w", err)
	}
	s.keeper = keeper
	leases.Answer(keeper)
	s.serve("leases", func() error { keeper.Run(ctx); return nil })
	return nil
}

func (s *Server) listen(ctx context.Context, clientTLS *tls.Config) error {
	store := s.replica.Machine()
	access, err := s.access()
	if err != nil {
		return err
	}
	responses := budget.New(s.config.responseBudget())
	s.intake = intake.New(intake.LimitsFor(budget.Heap()))
	metrics.RegisterIntake(s.metrics.registry, s.intake)
	metrics.RegisterBudget(s.metrics.registry, responses)
	s.watches = watch.Start(store, watch.Options{Source: s.relayWhenSlow(ctx, responses)})
	var frequent etcdapi.Frequent
	api := etcdapi.Config{
		Replica: s.replica, Store: store, Chunks: store, Leases: s.keeper, Watches: s.watches, Load: s.load,
		Responses: responses, Compactor: s.recoverFromNoSpace(ctx), Renewals: s.replica, Growth: s.limitGrowth(ctx),
		Intake: s.intake, Limits: s.config.limits(), Access: access, Credentials: clientport.Credentials(),
		Redirector: s.relay.Load(), Members: slowMembers{s, responses},
		Metrics: s.metrics.rpc, Logger: s.config.Logger, SlowRequest: s.config.WarningUnaryRequestDuration, SlowPeriods: s.recordSlowPeriods(ctx),
	}
	s.grpc, frequent = etcdapi.NewServer(ctx, api)
	s.registerState(clientTLS)
	s.serve("check of certificates", func() error { return s.warnOfExpiry(ctx) })
	s.rpc = s.grpc
	if s.config.ClientFront == frontOwn {
		s.front = rpcserver.New(rpcserver.Config{
			Methods: frequent.Methods, Streams: frequent.Streams, Prepare: frequent.Prepare, Others: s.grpc,
			MaxMessage: api.Limits.MaxRequestBytes + etcdapi.MessageOverhead, MaxHeader: http.DefaultMaxHeaderBytes,
			MaxStreams: s.config.MaxConcurrentStreams, Intake: s.intake,
			MinPing: s.config.GRPCKeepAliveMinTime, PingInterval: s.config.GRPCKeepAliveInterval, PingTimeout: s.config.GRPCKeepAliveTimeout,
			Sent: s.metrics.rpc.Sent, Received: s.metrics.rpc.Received, Platform: s.config.Platform,
		})
		s.rpc = frontedServer{s.front, s.grpc}
	}
	web := httpapi.Config{
		Replica: s.replica, Confirm: s.replica.CheckHealth, Store: store, History: s.replica, Learner: s.learner, Condition: s.condition,
		Version:  store.Membership().Version,
		Timeout:  s.config.requestTimeout(),
		Gatherer: s.metrics.registry, Health: s.metrics.health, Logger: s.config.Logger,
		Profiles: s.config.EnablePprof, Admission: s.admission(), BackupProbe: etcdapi.RootOnly(api, s.backupProbe),
	}
	if s.config.EnableGRPCGateway {
		if s.gateway, err = gateway.New(api.Limits.MaxRequestBytes+etcdapi.MessageOverhead, responses); err != nil {
			return err
		}
		web.Gateway, web.Usage = s.gateway, etcdapi.NewUsageHandler(api) // without the gateway, HTTP reveals no keys
		s.serve("gRPC gateway", func() error { return s.grpc.Serve(s.gateway.Listener()) })
	}
	if s.config.EnableV2 {
		s.v2 = v2api.New(v2api.Config{
			Replica: s.replica, Store: store, Name: s.config.Name, Timeout: s.config.requestTimeout(),
			MaxRequestBytes: api.Limits.MaxRequestBytes, Responses: responses,
			ClientCertAuth: s.config.ClientTLS.RequireClientCert, BcryptCost: s.config.BcryptCost,
			Metrics: s.metrics.replica, Counts: metrics.NewV2(s.metrics.registry), Logger: s.config.Logger,
		})
		web.V2 = s.v2
	}
	return s.listenClients(clientTLS, web)
}

// frontOwn is the value of Config.ClientFront for rpcserver.
const frontOwn = "own"

// frontedServer serves connections, and single requests of other connections by grpc-go.
type frontedServer struct {
	front *rpcserver.Server
	http.Handler
}

// Serve implements clientport.RPC.
func (s frontedServer) Serve(listener net.Listener) error { return s.front.Serve(listener) }

// access prepares for clients that say who they are.
func (s *Server) access() (etcdapi.Access, error) {
	tokens, err := token.New(s.config.AuthToken, token.Config{
		TTL: s.config.AuthTokenTTL,
		CatchUp: func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, s.config.requestTimeout())
			defer cancel()
			return s.replica.Linearize(ctx)
		},
	})
	if err != nil {
		return etcdapi.Access{}, fmt.Errorf("--auth-token: %w", err)
	}
	s.replica.Machine().ObserveTokens(tokens.Observe)
	return etcdapi.Access{Tokens: tokens, ClientCertAuth: s.config.ClientTLS.RequireClientCert, BcryptCost: s.config.BcryptCost}, nil
}

// admission decides about HTTP requests of clients.
func (s *Server) admission() httpapi.Admission {
	users := s.replica.Machine()
	return httpapi.Admission{
		Origins: s.config.CORS, Hosts: s.config.HostWhitelist, Logger: s.config.Logger,
		NamesUsers: func() bool {
			return s.config.ClientTLS.RequireClientCert && s.config.EnableGRPCGateway && users.Auth().Enabled()
		},
	}
}

func (s *Server) serve(what string, run func() error) {
	s.serving.Go(func() {
		if err := run(); err != nil && !errors.Is(err, http.ErrServerClosed) {
			select {
			case s.failed <- fmt.Errorf("%s failed: %w", what, err):
			default:
			}
		}
	})
}

func (s *Server) learner() bool {
	for _, member := range s.replica.Machine().Members() {
		if member.ID == s.replica.Member() {
			return member.Learner
		}
	}
	return false
}

// Ready is closed once the member has joined its cluster.
func (s *Server) Ready() <-chan struct{} { return s.replica.Ready() }

// ClientAddrs are the addresses that clients are served at, in the order of
// ListenClientURLs. URLs with the same address share one.
func (s *Server) ClientAddrs() []net.Addr {
	addresses := make([]net.Addr, len(s.clients))
	for i, port := range s.clients {
		addresses[i] = port.Addr()
	}
	return addresses
}

// Replica is the member's place in the cluster.
func (s *Server) Replica() *replica.Replica { return s.replica }

// Wait returns nil when ctx ends, or the error that forces the member to stop.
func (s *Server) Wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case err := <-s.failed:
		return err
	case err := <-s.replica.Failed():
		return err
	}
}

// Close stops the member; requests under way get a moment to finish.
func (s *Server) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	s.stop()
	if s.watches != nil {
		s.watches.Close() // a watch has no end to wait for
	}
	if s.v2 != nil {
		s.v2.Close()
	}
	var draining sync.WaitGroup
	draining.Go(func() { drain(ctx, s.relayed) })
	var errs []error
	for _, port := range s.clients {
		errs = append(errs, port.Close(ctx))
	}
	for _, server := range s.probes {
		errs = append(errs, server.Close())
	}
	if s.front != nil {
		s.front.Stop(ctx)
	}
	drain(ctx, s.grpc)
	draining.Wait()
	if s.gateway != nil {
		errs = append(errs, s.gateway.Close())
	}
	s.serving.Wait()
	s.relay.Load().Close()
	return errors.Join(append(errs, s.replica.Close())...)
}

// drain stops a server, unless it is nil, and lets its requests run until ctx ends.
func drain(ctx context.Context, server *grpc.Server) {
	if server == nil {
		return
	}
	stopped := make(chan struct{})
	go func() { server.GracefulStop(); close(stopped) }()
	select {
	case <-stopped:
	case <-ctx.Done():
		server.Stop()
	}
}
