package collector

import (
	"bytes"
	"context"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/base/keyname"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/etcd/connpool"
)

// readSurplus finds out what the members that serve another cluster have, and the others lack.
func (c *reader) readSurplus(ctx context.Context, seen diagnosis.Evidence) {
	outcasts := diagnosis.Outcasts(seen)
	at := slices.IndexFunc(c.Hosts, func(h diagnosis.Host) bool {
		return h.Member.OrZero().Led() && h.Member.OrZero().OwnRoute && !slices.Contains(outcasts, h.Name)
	})
	for i, h := range c.hosts {
		if at >= 0 && slices.Contains(outcasts, h.Name) && c.Hosts[i].Member.OrZero().OwnRoute {
			c.Hosts[i].DivergentKeys = readingOf(c.surplusOf(ctx, h, c.hosts[at]))
		}
	}
}

func (c *reader) surplusOf(ctx context.Context, outcast, regular *Host) (s diagnosis.DivergentKeys, err error) {
	const newest = 100 // they fit into one transaction
	own, err := ask(ctx, through(outcast), c.client, outcast.Serving.ClientURL,
		func(ctx context.Context, client *connpool.Client) (*clientv3.GetResponse, error) {
			order := clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortDescend)
			return client.Get(ctx, "\x00", clientv3.WithFromKey(), order, clientv3.WithLimit(newest), clientv3.WithSerializable())
		})
	if err != nil {
		return s, err
	}
	var gets []clientv3.Op
	for _, kv := range own.Kvs {
		gets = append(gets, clientv3.OpGet(string(kv.Key), clientv3.WithSerializable()))
	}
	others, err := ask(ctx, through(regular), c.client, regular.Serving.ClientURL,
		func(ctx context.Context, client *connpool.Client) (*clientv3.TxnResponse, error) {
			return client.Txn(ctx).Then(gets...).Commit()
		})
	if err != nil {
		return s, err
	}
	s.Compared = len(own.Kvs)
	for i, kv := range own.Kvs {
		switch found, name := others.Responses[i].GetResponseRange().Kvs, keyname.Printable(string(kv.Key)); {
		case len(found) == 0:
			s.Missing = append(s.Missing, name)
		case !bytes.Equal(found[0].Value, kv.Value):
			s.Different = append(s.Different, name)
		}
	}
	return s, nil
}
