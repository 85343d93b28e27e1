package collector

import (
	"cmp"
	"context"
	"slices"
	"time"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/etcd/connpool"
	"muster/provision/internal/etcd/keyusage"
)

// consumerTimeout bounds the delay of a diagnosis that is useful without the largest consumer.
const consumerTimeout = 30 * time.Second

// findLargestConsumer counts the keys if the findings are about the quota. A snapshot, which etcd
// needs for that, is taken only when writes are already refused.
func (c *reader) findLargestConsumer(ctx context.Context, found diagnosis.Findings) {
	at := slices.IndexFunc(found, func(f diagnosis.Finding) bool { return f.Needs == diagnosis.Quota })
	if at < 0 {
		return
	}
	var members []keyusage.Member
	for i, h := range c.hosts {
		if c.Hosts[i].Member.Present() && h.Remote != nil {
			members = append(members, keyusage.Member{
				Name: h.Name, URL: h.Serving.ClientURL, TLS: c.client, Dial: connpool.Through(h.Remote).DialContext,
			})
		}
	}
	if len(members) == 0 {
		return
	}
	ctx, cancel := within(ctx, c.anyHost(nil).Remote.Limit(consumerTimeout))
	defer cancel()
	all, err := keyusage.Sizes(ctx, members, c.o.EtcdPrefix, found[at].Code == diagnosis.NoSpace)
	if err != nil || all.LargestConsumer == nil {
		c.Largest = readingOf(diagnosis.Consumer{}, cmp.Or(err, absent("no keys were counted")))
		return
	}
	largest := all.LargestConsumer
	c.Largest = readingOf(diagnosis.Consumer{
		Name: largest.Name, LiveBytes: largest.LiveBytes, OldBytes: largest.OldBytes, StoreOldPercent: 100 * all.OldBytes / max(1, all.Bytes()),
		StoreBytes: all.Bytes(),
	}, nil)
}
