package etcdapi

import (
	"context"
	"errors"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"muster/kvserver/internal/api/relay"
	"muster/kvserver/internal/store/machine/auth"
	"muster/kvserver/report"
)

// anyMemberAnswers is false for health, members and maintenance, which concern the member that is asked.
func anyMemberAnswers(method string, request any) bool {
	if compaction, ok := request.(*pb.CompactionRequest); ok {
		return !compaction.GetPhysical()
	}
	return slices.ContainsFunc([]string{"/etcdserverpb.KV/", "/etcdserverpb.Lease/", "/etcdserverpb.Auth/", "/v3lockpb.", "/v3electionpb."},
		func(service string) bool { return strings.HasPrefix(method, service) })
}

// examinesMember reports whether a client wants the answers of this member, however slow it is.
func examinesMember(ctx context.Context) bool {
	return slices.ContainsFunc(metadata.ValueFromIncomingContext(ctx, "user-agent"), func(agent string) bool {
		return strings.Contains(agent, report.OneEndpointAgent)
	})
}

// relays reports whether a request is to take a route to another member.
func relays(ctx context.Context, route *relay.Route) bool {
	return route.Relays() && !examinesMember(ctx)
}

// relayUnary is a grpc.UnaryServerInterceptor. It comes before the checks that need the present state.
func (a *api) relayUnary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if route := a.relay.Route(); relays(ctx, route) && anyMemberAnswers(info.FullMethod, request) {
		response, err := a.pass(ctx, route, info.FullMethod, request)
		if errors.Is(err, relay.ErrNotSent) || errors.Is(err, relay.ErrUnknown) && isRead(request) {
			return handle(ctx, request)
		}
		return response, err
	}
	response, err := handle(ctx, request)
	if err == nil || !errors.Is(err, rpctypes.ErrGRPCTimeout) || !isRead(request) {
		return response, err
	}
	// The member may have become slow while the read waited.
	if route := a.relay.Route(); relays(ctx, route) && ctx.Err() == nil {
		if response, failure := a.pass(ctx, route, info.FullMethod, request); !errors.Is(failure, relay.ErrNotSent) {
			return response, failure
		}
	}
	return nil, err
}

func (a *api) pass(ctx context.Context, route *relay.Route, method string, request any) (any, error) {
	response, hold, err := route.Call(ctx, a.describe(ctx), method, request, isRead(request))
	switch {
	case err != nil:
		return nil, err
	case hold != nil:
		return withHold(ctx, response, hold), nil
	}
	return response, nil
}

// describe returns the identity of the client without waiting for the store.
func (a *api) describe(ctx context.Context) relay.Caller {
	c := relay.Caller{Address: caller(ctx), NeedsLeader: requiresLeader(ctx), Revision: a.store.Revision(), AuthRevision: a.authRevision()}
	if c.Token, c.HasToken = shownToken(ctx); !c.HasToken {
		c.User, _ = a.certifiedUser(ctx)
	} else if tokens, ok := a.access.Tokens.(interface{ KnownOwner(token string) string }); ok {
		c.User = tokens.KnownOwner(c.Token)
	}
	return c
}

// relayedIdentity is identity on the server for members. Each member lets a simple token expire by
// itself, so the word of the slow member counts, unless users or rights have changed without its knowledge.
func (a *api) relayedIdentity(ctx context.Context) (auth.Identity, error) {
	c, revision := relay.CallerOf(ctx), a.authRevision()
	switch {
	case c.HasToken && (c.User == "" || c.AuthRevision != revision):
		return a.access.Tokens.Owner(ctx, c.Token, a.authRevision)
	case c.User == "":
		return auth.Identity{}, nil
	}
	return auth.Identity{User: c.User, Revision: revision}, nil
}

// seenRevision returns the highest revision that the client may have got from another member on its connection.
func (a *api) seenRevision(ctx context.Context) int64 {
	if a.forMembers {
		return relay.CallerOf(ctx).Revision
	}
	return a.relay.Seen()
}

// isBehindClient reports whether the client may have seen a later revision than that of the own store.
func (a *api) isBehindClient(ctx context.Context) bool {
	return a.seenRevision(ctx) > a.store.Revision() && !examinesMember(ctx)
}

// headerFor is headerNow for a client, whose revisions must not go back.
func (a *api) headerFor(ctx context.Context) *pb.ResponseHeader {
	return a.stamp(&pb.ResponseHeader{Revision: max(a.store.Revision(), a.seenRevision(ctx))})
}

// awaitRelayableRead is awaitRead, and times out at once when relayUnary can pass the read on.
func (s *kvService) awaitRelayableRead(ctx context.Context, serializable bool) error {
	if serializable || s.relay == nil || s.inProcess {
		return s.awaitRead(ctx, serializable)
	}
	limited, cancel := limit(ctx, s.limits.RequestTimeout)
	defer cancel()
	err := s.relay.Linearize(limited)
	if err != nil && limited.Err() == nil && examinesMember(ctx) {
		return s.replica.Linearize(limited)
	}
	return err
}

// origin is the address of the client, also of a relayed request.
func (a *api) origin(ctx context.Context) string {
	if a.forMembers {
		return relay.CallerOf(ctx).Address
	}
	return caller(ctx)
}
