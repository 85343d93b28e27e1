package etcdapi

import (
	"context"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"muster/kvserver/internal/api/relay"
)

// need is the permission that a caller needs to call a method while auth is enabled.
type need int

const (
	// needRoot applies to every method that is not listed, so that a new method is
	// closed by default.
	needRoot need = iota
	// needUser requires any user.
	needUser
	// needNothing leaves the check to the method, which checks the permission on its
	// keys, or to the state machine.
	needNothing
)

// needOfMethod lists the methods that do not require root. etcd once forgot to
// protect some of the others (CVE-2026-33413).
func needOfMethod(method string) need {
	switch method {
	case pb.Lease_LeaseGrant_FullMethodName,
		pb.Lease_LeaseRevoke_FullMethodName,
		pb.Lease_LeaseTimeToLive_FullMethodName,
		pb.Cluster_MemberList_FullMethodName,
		pb.Maintenance_Status_FullMethodName:
		return needUser
	case pb.KV_Range_FullMethodName,
		pb.KV_RangeStream_FullMethodName,
		pb.KV_Put_FullMethodName,
		pb.KV_DeleteRange_FullMethodName,
		pb.KV_Txn_FullMethodName,
		pb.Watch_Watch_FullMethodName,
		pb.Lease_LeaseLeases_FullMethodName,
		pb.Lease_LeaseKeepAlive_FullMethodName,
		grpc_health_v1.Health_Check_FullMethodName,
		grpc_health_v1.Health_List_FullMethodName,
		grpc_health_v1.Health_Watch_FullMethodName:
		return needNothing
	// Locks and elections are keys, and leases that are asked for one by one.
	case v3lockpb.Lock_Lock_FullMethodName,
		v3lockpb.Lock_Unlock_FullMethodName,
		v3electionpb.Election_Campaign_FullMethodName,
		v3electionpb.Election_Proclaim_FullMethodName,
		v3electionpb.Election_Leader_FullMethodName,
		v3electionpb.Election_Observe_FullMethodName,
		v3electionpb.Election_Resign_FullMethodName:
		return needNothing
	// The state machine knows which of these are for root.
	case pb.Auth_AuthEnable_FullMethodName,
		pb.Auth_AuthDisable_FullMethodName,
		pb.Auth_AuthStatus_FullMethodName,
		pb.Auth_Authenticate_FullMethodName,
		pb.Auth_UserAdd_FullMethodName,
		pb.Auth_UserGet_FullMethodName,
		pb.Auth_UserList_FullMethodName,
		pb.Auth_UserDelete_FullMethodName,
		pb.Auth_UserChangePassword_FullMethodName,
		pb.Auth_UserGrantRole_FullMethodName,
		pb.Auth_UserRevokeRole_FullMethodName,
		pb.Auth_RoleAdd_FullMethodName,
		pb.Auth_RoleGet_FullMethodName,
		pb.Auth_RoleList_FullMethodName,
		pb.Auth_RoleDelete_FullMethodName,
		pb.Auth_RoleGrantPermission_FullMethodName,
		pb.Auth_RoleRevokePermission_FullMethodName:
		return needNothing
	default:
		return needRoot
	}
}

// needOf returns the need of a call. Listing alarms needs less than changing them.
func needOf(method string, request any) need {
	if alarm, ok := request.(*pb.AlarmRequest); ok && alarm.GetAction() == pb.AlarmRequest_GET {
		return needUser
	}
	return needOfMethod(method)
}

// admit refuses a call that its caller may not make, whatever keys it concerns.
func (a *api) admit(ctx context.Context, n need) error {
	if n == needNothing || !a.store.Auth().Enabled() {
		return nil
	}
	who, err := a.identity(ctx)
	if err != nil {
		return err
	}
	if n == needUser {
		return authenticated(who)
	}
	return a.store.Auth().Of(who).Administer()
}

// admitMethod is admit that does not rely on an outdated store for the rights of root. A member whose disk
// hangs can still change the members, and has not seen that a user was deleted.
func (a *api) admitMethod(ctx context.Context, method string, request any) error {
	n := needOf(method, request)
	if err := a.admit(ctx, n); err != nil || n != needRoot {
		return err
	}
	if route := a.relay.Route(); route.Relays() {
		if answered, err := a.askForRoot(ctx, route); answered {
			return err
		}
	}
	// Without a quorum, the last member must still give its snapshot.
	if !needsQuorum(method) || !a.store.Auth().Enabled() {
		return nil
	}
	if err := a.awaitRead(ctx, false); err != nil {
		return err
	}
	return a.admit(ctx, n)
}

// askForRoot lets another member check the rights, by a method that is only for root.
func (a *api) askForRoot(ctx context.Context, route *relay.Route) (answered bool, refusal error) {
	ctx, cancel := context.WithTimeout(ctx, a.limits.RequestTimeout)
	defer cancel()
	_, hold, err := route.Call(ctx, a.describe(ctx), pb.Auth_RoleList_FullMethodName, &pb.AuthRoleListRequest{}, false)
	if hold != nil {
		hold.Release()
	}
	switch status.Code(err) {
	case codes.OK, codes.PermissionDenied, codes.Unauthenticated, codes.InvalidArgument, codes.FailedPrecondition:
		return true, err
	default:
		return false, nil
	}
}

// needsQuorum reports whether a method for root changes the cluster, and not only this member.
func needsQuorum(method string) bool {
	return strings.HasPrefix(method, "/etcdserverpb.Cluster/") || slices.Contains([]string{
		pb.KV_Compact_FullMethodName, pb.Maintenance_Alarm_FullMethodName,
		pb.Maintenance_MoveLeader_FullMethodName, pb.Maintenance_Downgrade_FullMethodName,
	}, method)
}

// guardUnary is admitMethod for single requests.
func (a *api) guardUnary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if err := a.admitMethod(ctx, info.FullMethod, request); err != nil {
		return nil, wireError(err)
	}
	return handle(ctx, request)
}

// guardStream is admitMethod for streams.
func (a *api) guardStream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if err := a.admitMethod(stream.Context(), info.FullMethod, nil); err != nil {
		return wireError(err)
	}
	return handle(server, stream)
}
