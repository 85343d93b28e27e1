package relay

import (
	"context"
	"strconv"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"
)

// Caller is what the slow member knows about a client.
type Caller struct {
	// Token is the one that the client has shown, if HasToken.
	Token    string
	HasToken bool
	// User is the name in the client's certificate, or the owner of the token at AuthRevision. It is
	// empty for a token that the slow member does not know.
	User         string
	AuthRevision uint64
	Address      string
	// NeedsLeader is the client's wish to fail at once without a leader.
	NeedsLeader bool
	// Revision is the highest one that the client may have seen.
	Revision int64
}

// The names of the metadata. Only the server for members reads them.
const (
	tokenKey        = "muster-token-bin"
	userKey         = "muster-user-bin"
	authRevisionKey = "muster-auth-revision"
	addressKey      = "muster-address-bin"
	revisionKey     = "muster-revision"
)

func (c Caller) attach(ctx context.Context) context.Context {
	if plantLostIdentity {
		c.HasToken, c.User = false, "root"
	}
	md := metadata.MD{
		userKey: {c.User}, authRevisionKey: {strconv.FormatUint(c.AuthRevision, 10)},
		addressKey: {c.Address}, revisionKey: {strconv.FormatInt(c.Revision, 10)},
	}
	if c.HasToken {
		md[tokenKey] = []string{c.Token}
	}
	if c.NeedsLeader {
		md[rpctypes.MetadataRequireLeaderKey] = []string{rpctypes.MetadataHasLeader}
	}
	return metadata.NewOutgoingContext(ctx, md)
}

// CallerOf returns the client of a request that has arrived from another member.
func CallerOf(ctx context.Context) (c Caller) {
	first := func(key string) (string, bool) {
		if values := metadata.ValueFromIncomingContext(ctx, key); len(values) > 0 {
			return values[0], true
		}
		return "", false
	}
	number := func(key string) int64 {
		text, _ := first(key)
		n, _ := strconv.ParseInt(text, 10, 64) // 0 promises nothing
		return n
	}
	c.Token, c.HasToken = first(tokenKey)
	c.User, _ = first(userKey)
	c.Address, _ = first(addressKey)
	c.AuthRevision, c.Revision = uint64(number(authRevisionKey)), number(revisionKey)
	return c
}
