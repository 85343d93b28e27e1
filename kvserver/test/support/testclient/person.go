package testclient

import (
	"context"
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// Person is a client who shows a token, unless it is empty.
type Person struct {
	T     *testing.T
	Conn  *grpc.ClientConn
	Token string
}

// Ctx returns a context with the token.
func (p Person) Ctx() context.Context {
	if p.Token == "" {
		return p.T.Context()
	}
	return metadata.AppendToOutgoingContext(p.T.Context(), rpctypes.TokenFieldNameGRPC, p.Token)
}

// Login returns the client with the token of a user.
func (p Person) Login(user, password string) Person {
	p.T.Helper()
	response, err := pb.NewAuthClient(p.Conn).Authenticate(p.T.Context(), &pb.AuthenticateRequest{Name: user, Password: password})
	if err != nil {
		p.T.Fatal(err)
	}
	p.Token = response.GetToken()
	return p
}

// Expect fails the test unless err is the expected error of etcd, or nil.
func (p Person) Expect(want, err error) {
	p.T.Helper()
	if (want == nil) != (err == nil) || want != nil && rpctypes.Error(err).Error() != rpctypes.Error(want).Error() {
		p.T.Errorf("%v, want %v", err, want)
	}
}

// Get reads a key, and expects an error or nil.
func (p Person) Get(key string, want error) {
	p.T.Helper()
	_, err := pb.NewKVClient(p.Conn).Range(p.Ctx(), &pb.RangeRequest{Key: []byte(key)})
	p.Expect(want, err)
}

// Must ends the test if a call has failed.
func (p Person) Must(_ any, err error) {
	p.T.Helper()
	if err != nil {
		p.T.Fatal(err)
	}
}

// Enable creates root, and the user u with access to the key "k", and enables auth.
func (p Person) Enable() {
	p.T.Helper()
	ctx, auth := p.Ctx(), pb.NewAuthClient(p.Conn)
	p.Must(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "root", Password: "pass-root"}))
	p.Must(auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: "root"}))
	p.Must(auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}))
	p.Must(auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: "u", Password: "pass-u"}))
	p.Must(auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: "r"}))
	permission := &authpb.Permission{PermType: authpb.READWRITE, Key: []byte("k")}
	p.Must(auth.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: permission}))
	p.Must(auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: "u", Role: "r"}))
	p.Must(auth.AuthEnable(ctx, &pb.AuthEnableRequest{}))
}
