package checkup

import (
	"context"
	"slices"
	"time"

	"muster/provision/internal/census"
	"muster/provision/internal/diagnosis"
)

// consumerTimeout bounds the delay of a diagnosis that is useful without the largest consumer.
const consumerTimeout = 30 * time.Second

// findLargestConsumer counts the keys if the findings are about the quota, and reports whether it
// has. A snapshot, which etcd needs for that, is taken only when writes are already refused.
func (c *checkup) findLargestConsumer(ctx context.Context, etcdPrefix string) bool {
	at := slices.IndexFunc(c.Result.Findings, func(f diagnosis.Finding) bool { return f.Needs == diagnosis.Quota })
	if at < 0 {
		return false
	}
	var members []census.Member
	for i, h := range c.hosts {
		if c.Answers[i].View.MemberID != 0 {
			members = append(members, census.Member{Name: h.Name, URL: h.Serving.ClientURL, TLS: c.client, Dial: h.Remote.DialContext})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, consumerTimeout)
	defer cancel()
	largest, err := census.LargestConsumer(ctx, members, etcdPrefix, c.Result.Findings[at].Code == diagnosis.NoSpace)
	if largest == nil {
		c.Log.Info("cannot find the largest consumer of the quota", "error", err)
		return false
	}
	c.Largest = &diagnosis.Consumer{Name: largest.Name, LiveBytes: largest.LiveBytes, OldBytes: largest.OldBytes}
	return true
}
