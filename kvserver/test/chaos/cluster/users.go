package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// GuestKey is the only key that the user "guest" may read. It may write none.
const GuestKey = "guest"

const password = "secret"

// tokenFlags let a token outlast restarts and steps of the clock.
func tokenFlags(dir string) ([]string, error) {
	key := filepath.Join(dir, "token.key")
	err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(key, []byte(rand.Text()), 0o600))
	return []string{"--bcrypt-cost", "4", "--auth-token", "jwt,sign-method=HS256,ttl=876000h,priv-key=" + key}, err
}

// login sends the token of a user, once it has one.
type login struct {
	cluster *Cluster
	user    string
}

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (l login) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	if token, ok := l.cluster.tokens.Load(l.user); ok {
		return map[string]string{rpctypes.TokenFieldNameGRPC: token.(string)}, nil
	}
	return nil, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (login) RequireTransportSecurity() bool { return false }

// HasUsers reports whether EnableUsers has succeeded.
func (c *Cluster) HasUsers() bool {
	_, ok := c.tokens.Load("guest")
	return ok
}

// EnableUsers turns authentication on. Afterwards the connections of Dial are those of root.
func (c *Cluster) EnableUsers(ctx context.Context) error {
	conn, err := c.conn(c.Members()[0])
	if err != nil {
		return err
	}
	auth := pb.NewAuthClient(conn)
	do := func(step func(context.Context) (any, error)) {
		if err != nil {
			return
		}
		err = Until(ctx, func(ctx context.Context) error {
			_, err := step(ctx)
			// An earlier attempt may have had its effect.
			if errors.Is(err, rpctypes.ErrGRPCUserAlreadyExist) || errors.Is(err, rpctypes.ErrGRPCRoleAlreadyExist) || errors.Is(err, rpctypes.ErrGRPCUserEmpty) {
				return nil
			}
			return err
		})
	}
	users := []string{"root", "guest"}
	for _, name := range users {
		do(func(ctx context.Context) (any, error) {
			return auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: password})
		})
		do(func(ctx context.Context) (any, error) { return auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name}) })
		do(func(ctx context.Context) (any, error) {
			return auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name})
		})
	}
	do(func(ctx context.Context) (any, error) {
		return auth.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: "guest", Perm: &authpb.Permission{Key: []byte(GuestKey)}})
	})
	do(func(ctx context.Context) (any, error) { return auth.AuthEnable(ctx, &pb.AuthEnableRequest{}) })
	for _, name := range users {
		do(func(ctx context.Context) (any, error) {
			response, err := auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: name, Password: password})
			if err == nil {
				c.tokens.Store(name, response.GetToken())
			}
			return nil, err
		})
	}
	if err != nil {
		return fmt.Errorf("turn authentication on: %w", err)
	}
	return nil
}
