package etcdapi

import (
	"context"
	"errors"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"muster/kvserver/internal/api/token"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/machine/auth"
)

// Access configures the authentication of clients.
type Access struct {
	Tokens token.Provider
	// ClientCertAuth uses the common name of a client's certificate as the user
	// name, unless the client sends a token.
	ClientCertAuth bool
	// BcryptCost is the cost of the bcrypt password hashes, 4 to 31.
	BcryptCost int
}

// gatewayHeader is set by the gRPC gateway. The certificate of its connection
// belongs to the server, not to the client.
const gatewayHeader = "grpcgateway-accept"

// identity returns the user of a request, or the zero Identity while auth is not
// enabled. The error is token.ErrInvalid, or the error of catching up with the leader.
func (a *api) identity(ctx context.Context) (auth.Identity, error) {
	if !a.store.Auth().Enabled() {
		return auth.Identity{}, nil
	}
	if a.forMembers {
		return a.relayedIdentity(ctx)
	}
	if shown, ok := shownToken(ctx); ok {
		return a.access.Tokens.Owner(ctx, shown, a.authRevision)
	}
	revision := a.authRevision()
	if name, ok := a.certifiedUser(ctx); ok {
		return auth.Identity{User: name, Revision: revision}, nil
	}
	return auth.Identity{}, nil
}

func shownToken(ctx context.Context) (string, bool) {
	for _, name := range []string{rpctypes.TokenFieldNameGRPC, rpctypes.TokenFieldNameSwagger} {
		if shown := metadata.ValueFromIncomingContext(ctx, name); len(shown) > 0 {
			return strings.TrimPrefix(shown[0], "Bearer "), true
		}
	}
	return "", false
}

// certifiedUser is certifiedName if certificates name users. Clients of the gateway must not be
// authenticated as the user in the gateway's certificate (CVE-2018-16886).
func (a *api) certifiedUser(ctx context.Context) (string, bool) {
	if !a.access.ClientCertAuth || len(metadata.ValueFromIncomingContext(ctx, gatewayHeader)) > 0 {
		return "", false
	}
	return certifiedName(ctx)
}

func (a *api) authRevision() uint64 { return a.store.Auth().Revision() }

// certifiedName is the common name in the client's certificate, if it showed
// one that the trusted CA signed.
func certifiedName(ctx context.Context) (string, bool) {
	from, ok := peer.FromContext(ctx)
	if !ok {
		return "", false
	}
	info, ok := from.AuthInfo.(credentials.TLSInfo)
	if !ok {
		return "", false
	}
	for _, chain := range info.State.VerifiedChains {
		if len(chain) > 0 {
			return chain[0].Subject.CommonName, true
		}
	}
	return "", false
}

// permittedRead calls read if check permits it, and discards the result if the
// permissions of the client changed in the meantime.
func (a *api) permittedRead(ctx context.Context, check func(auth.Rights) error, read func() error) error {
	who, err := a.identity(ctx)
	if err != nil {
		return err
	}
	if err := check(a.store.Auth().Of(who)); err != nil {
		return err
	}
	if err := read(); err != nil {
		return err
	}
	if who.Revision == 0 {
		return nil
	}
	return a.stillAt(who.Revision)
}

// stillAt returns auth.ErrAuthOldRevision once something changed after the
// auth revision.
func (a *api) stillAt(revision uint64) error {
	if revision != a.authRevision() {
		return auth.ErrAuthOldRevision
	}
	return nil
}

// mayWatch reports whether a client may watch the range as it requested it: an end
// of "\x00" means no upper end, and an empty key is the first one. If that end was
// treated as missing, a client that may read one key could watch all keys after it
// (CVE-2026-73499). The stream continues: its context has the identity.
func (a *api) mayWatch(ctx context.Context, r *pb.WatchCreateRequest) error {
	who, err := a.identity(ctx)
	if err != nil {
		return err
	}
	key := r.GetKey()
	if len(key) == 0 {
		key = []byte{0}
	}
	return a.store.Auth().Of(who).Read(key, r.GetRangeEnd())
}

// mayUseLeases checks the permissions for all keys attached to the leases before the
// leases are renewed or shown; root may always use them.
func (a *api) mayUseLeases(ctx context.Context, ids []int64, catchUp func(context.Context) error, permits func(rights auth.Rights, key []byte) error) error {
	if !a.store.Auth().Enabled() {
		return nil
	}
	who, err := a.identity(ctx)
	if err != nil {
		return err
	}
	if err := authenticated(who); err != nil {
		return err
	}
	if a.store.Auth().Of(who).Administer() == nil {
		return nil
	}
	// The keys may have been attached on another member.
	ctx, cancel := context.WithTimeout(ctx, a.limits.RequestTimeout)
	defer cancel()
	if err := catchUp(ctx); err != nil {
		return err
	}
	rights := a.store.Auth().Of(who)
	for _, id := range ids {
		keys, err := a.store.Leases().Keys(id)
		if err != nil && !errors.Is(err, machine.ErrLeaseNotFound) {
			return err
		}
		for _, key := range keys {
			if err := permits(rights, key); err != nil {
				return err
			}
		}
	}
	return nil
}

func mayRead(rights auth.Rights, key []byte) error { return rights.Read(key, nil) }

func mayPut(rights auth.Rights, key []byte) error {
	return rights.Put(&pb.PutRequest{Key: key}, nil) // without a lease
}

// authenticated returns auth.ErrUserEmpty for nobody.
func authenticated(who auth.Identity) error {
	if who == (auth.Identity{}) {
		return auth.ErrUserEmpty
	}
	return nil
}
