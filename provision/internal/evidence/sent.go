package evidence

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/diagnosis"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// ReadSent reads the result of the last upload of a host. It is absent if that went to another location.
func ReadSent(ctx context.Context, cluster *inventory.Cluster, h Host) Reading[report.Sent] {
	b := cluster.Backup
	file := path.Join(b.Directory, report.SentFile(cluster.Name))
	var sent report.Sent
	if err := needRoot(h.Remote); err != nil {
		return readingOf(sent, err)
	}
	text, err := h.run(ctx, remote.Command{Label: "read " + file, Script: `[ ! -e "$1" ] || cat "$1"`, Args: []string{file}})
	if err == nil && text != "" {
		if err = json.Unmarshal([]byte(text), &sent); err != nil {
			err = fmt.Errorf("%s: %w", file, err)
		}
	}
	if err == nil && (sent.To != b.To || sent.Endpoint != b.Endpoint) {
		err = absent("the host has sent no snapshot to %s", b.To)
	}
	return readingOf(sent, err)
}

// SentOf returns the time of the newest snapshot of a cluster that a result proves; zero if it proves none. It reports
// false for the result of an earlier cluster, which may have had the same ID.
func SentOf(sent report.Sent, clusterID string, revision int64) (newest time.Time, ours bool) {
	if sent.ClusterID != "" && (sent.ClusterID != clusterID || sent.Revision > revision) {
		return time.Time{}, false
	}
	if sent.Newest.After(sent.Tried) { // the clock of another host is ahead
		return sent.Tried, true
	}
	return sent.Newest, true
}

// useSent combines the results of the hosts of an etcd.
func (r *Result) useSent(b *diagnosis.Backup) {
	b.Periodic = true
	var cluster string
	var revision int64
	for _, h := range r.Hosts {
		if h.Member.Serves && h.Member.ClusterID != "" {
			cluster, revision = h.Member.ClusterID, max(revision, h.Member.Revision)
		}
	}
	b.LeaderUnread = true
	for i, h := range r.Evidence.Hosts {
		b.LeaderUnread = b.LeaderUnread && (cluster == "" || h.Sent.State != Present && h.Sent.State != Absent)
		sent := h.Sent.Value
		newest, ours := SentOf(sent, cluster, revision)
		if h.Sent.State != Present || !ours {
			continue
		}
		if at := newest.Add(-r.Hosts[i].ClockOffset); !newest.IsZero() && at.After(b.Complete) && at.Sub(r.Now) < time.Minute {
			b.Complete = at
		}
		if sent.Error != "" {
			b.Unsent, b.Error, b.Hint = append(b.Unsent, h.Name), sent.Error, sent.Hint
		}
		b.PruneFailed = b.PruneFailed || sent.Warning != "" && sent.Error == "" && !newest.Before(b.Complete)
	}
}
