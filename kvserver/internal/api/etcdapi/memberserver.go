package etcdapi

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"

	"muster/kvserver/internal/api/relay"
)

// newMemberServer returns the server for the requests that slow members relay. It takes the word of the
// caller for the identity of a client, and relays nothing itself.
func newMemberServer(ctx context.Context, a api, c Config, learner learnerRule, leaders *leaderRule) *grpc.Server {
	a.forMembers, a.relay = true, nil
	unary := []grpc.UnaryServerInterceptor{relay.AnnounceSize, learner.unary, a.slowRequests(c).watch, leaders.unary, a.guardUnary}
	if c.Responses != nil {
		unary = append(unary, budgetResponses(c.Responses))
	}
	server := grpc.NewServer(
		grpc.ForceServerCodecV2(budgetCodec{encoding.GetCodecV2(protocodec.Name), func(int) {}}),
		grpc.StatsHandler(connections{}),
		grpc.MaxRecvMsgSize(c.Limits.MaxRequestBytes+MessageOverhead),
		grpc.StaticStreamWindowSize(requestWindow), grpc.StaticConnWindowSize(4*requestWindow),
		grpc.ChainUnaryInterceptor(unary...),
		grpc.ChainStreamInterceptor(learner.stream, leaders.stream), // the methods of all streams check the rights
	)
	a.registerData(ctx, server, c)
	return server
}

// registerData registers the services that any member can answer.
func (a *api) registerData(ctx context.Context, server grpc.ServiceRegistrar, c Config) (*kvService, *leaseService, *watchService) {
	kv, leases, watches := &kvService{api: a, responses: c.Responses},
		&leaseService{api: a, keeper: c.Leases, renewals: c.Renewals},
		&watchService{api: a, watches: c.Watches, responses: c.Responses}
	pb.RegisterKVServer(server, kv)
	pb.RegisterWatchServer(server, watches)
	pb.RegisterLeaseServer(server, leases)
	pb.RegisterAuthServer(server, &authService{api: a})
	registerConcurrency(ctx, server, &kvService{api: a, inProcess: true}, leases, &watchService{api: a, watches: c.Watches})
	return kv, leases, watches
}
