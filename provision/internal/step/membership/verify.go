package membership

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"muster/provision/base/keyname"
	"muster/provision/etcdclient"
	"muster/provision/hint"
	"muster/provision/internal/engine"
)

// errAlarmStays is not waited out: only musterd ends that alarm by itself.
var errAlarmStays = engine.Local(hint.Add(
	errors.New("the members run, but refuse writes: etcd keeps the alarm NOSPACE until it is disarmed"),
	"if the data fits the quota now, run muster ctl -- alarm disarm, and then muster apply; otherwise muster status names the fix"))

// Verify verifies that the members of the hosts are healthy: each answers at its own
// endpoint, all agree on the cluster, its members and its leader, and what is written through
// one member is read linearizably from every one. It repeats this until it succeeds, because
// an election disturbs it for a moment.
func (c *Cluster) Verify(ctx context.Context) (views map[string]etcdclient.View, err error) {
	conversation, err := c.NewClients()
	if err != nil {
		return nil, err
	}
	defer conversation.Close()
	expected := c.Expected()
	key := keyname.Test + rand.Text()
	err = conversation.Until(ctx, "", func(ctx context.Context) error {
		if views, err = conversation.Look(ctx, c.Hosts); err != nil {
			return err
		}
		for name, v := range views {
			v.Members = slices.DeleteFunc(v.Members, c.isAbsent)
			views[name] = v
		}
		if err := etcdclient.VerifyMembers(expected, views); err != nil {
			return err
		}
		if err := conversation.writeAndRead(ctx, key); err != nil {
			return err
		}
		// An alarm may have ended just before the write. The views are then outdated.
		for name, v := range views {
			if len(v.Errors) > 0 {
				return engine.OnHost(name, fmt.Errorf("%s reports %s", name, strings.Join(v.Errors, ", ")))
			}
		}
		return nil
	})
	return views, err
}

// writeAndRead verifies that the cluster accepts a write and that every member returns it.
func (c *Clients) writeAndRead(ctx context.Context, key string) error {
	first := c.Hosts[0]
	client, err := c.ClientOf(first)
	if err != nil {
		return err
	}
	value := rand.Text()
	put, err := client.Put(ctx, key, value)
	if isEtcd := first.Server.Binary != "" && first.Facts.MemberFile == ""; isEtcd && errors.Is(err, rpctypes.ErrNoSpace) {
		return errAlarmStays
	}
	if err != nil {
		return engine.OnHost(first.Name, fmt.Errorf("%s: write the key %s: %w", first.Name, key, err))
	}
	read := func(h *engine.Host) error {
		reader, err := c.ClientOf(h)
		if err != nil {
			return err
		}
		got, err := reader.Get(ctx, key)
		if err != nil {
			return engine.OnHost(h.Name, fmt.Errorf("%s: read the key %s: %w", h.Name, key, err))
		}
		if len(got.Kvs) != 1 || string(got.Kvs[0].Value) != value || got.Kvs[0].ModRevision != put.Header.Revision {
			return engine.OnHost(h.Name, fmt.Errorf("%s: the key %s, written at revision %d, was not read back: %v", h.Name, key, put.Header.Revision, got.Kvs))
		}
		return nil
	}
	failed := make([]error, len(c.Hosts))
	var reading sync.WaitGroup
	for i, h := range c.Hosts {
		reading.Go(func() { failed[i] = read(h) })
	}
	reading.Wait()
	if err := cmp.Or(failed...); err != nil {
		return err
	}
	if _, err := client.Delete(ctx, key); err != nil {
		return engine.OnHost(first.Name, fmt.Errorf("%s: delete the key %s: %w", first.Name, key, err))
	}
	return nil
}
