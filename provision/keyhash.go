package provision

import (
	"context"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/internal/engine"
	"muster/provision/internal/step/membership"
	"muster/provision/inventory"
)

// KeyHash returns the hash of all keys up to a revision, from a member of the cluster that has
// this revision. Two hashes can be compared if their CompactRevision is equal.
func KeyHash(ctx context.Context, cluster *inventory.Cluster, o Options, revision int64) (*clientv3.HashKVResponse, error) {
	o = o.withDefaults()
	r, unreachable, err := beginAsking(ctx, "backup", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(r, o)
	c, err := r.Members.Converse()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	failed := errors.Join(unreachable...)
	for _, h := range r.Hosts {
		if h.Remote == nil {
			continue
		}
		hash, err := hashOf(ctx, c, h, revision)
		if err == nil {
			return hash, nil
		}
		failed = errors.Join(failed, fmt.Errorf("%s: %w", h.Name, err))
	}
	return nil, failed
}

func hashOf(ctx context.Context, c *membership.Conversation, h *engine.Host, revision int64) (*clientv3.HashKVResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	client, err := c.ClientOf(h)
	if err != nil {
		return nil, err
	}
	return client.HashKV(ctx, client.Endpoints()[0], revision)
}
