package collector

import (
	"context"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/pki"
	"muster/provision/internal/diagnosis"
)

// ReadRights asks what the client that connect returns may do.
func ReadRights(ctx context.Context, connect func() (*clientv3.Client, error)) Reading[diagnosis.Rights] {
	rights, err := readRights(ctx, connect)
	switch cause := rpctypes.Error(err); {
	case errors.Is(cause, rpctypes.ErrAuthFailed):
		rights.WrongPassword, err = true, nil
	case isDenial(err):
		rights.Denied, err = true, nil
	}
	return readingOf(rights, err)
}

func readRights(ctx context.Context, connect func() (*clientv3.Client, error)) (rights diagnosis.Rights, err error) {
	client, err := connect()
	if err != nil {
		return rights, err
	}
	list, err := client.UserList(ctx)
	if err != nil || !slices.Contains(list.Users, "root") {
		return rights, err
	}
	status, err := client.AuthStatus(ctx)
	rights.Authenticates = err != nil || status.Enabled // etcd 3.4 does not tell
	if !slices.Contains(list.Users, pki.HealthcheckUser) {
		return rights, nil
	}
	user, err := client.UserGet(ctx, pki.HealthcheckUser)
	rights.MusterIsRoot = err == nil && slices.Contains(user.Roles, "root")
	return rights, err
}

// isDenial reports whether a member does not know muster's user, or refuses it.
func isDenial(err error) bool {
	return slices.ContainsFunc([]error{rpctypes.ErrUserEmpty, rpctypes.ErrUserNotFound, rpctypes.ErrPermissionDenied}, func(denial error) bool {
		return errors.Is(err, denial) || errors.Is(rpctypes.Error(err), denial) // a call without etcd's client has gRPC's error
	})
}
