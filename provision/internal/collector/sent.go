package collector

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
	"muster/provision/remote"
	"muster/templates"
)

// sentScript prints the file $1, or else $2, as the command in its other arguments corrects it. Other checks report a missing program.
const sentScript = `file=$1
[ -e "$file" ] || file=$2
shift 2
if [ $# -gt 0 ] && [ -x "$1" ]; then "$@"; elif [ -e "$file" ]; then cat "$file"; fi`

// lookCommand has the sender list the location with the settings that are installed. It is empty if none are.
func lookCommand(h Host) ([]string, error) {
	unit, installed := h.Facts.Files[h.Want.Paths.SendUnit()]
	if !installed {
		return nil, nil
	}
	words, _, err := templates.ReadUnit(unit.Text)
	if err != nil || len(words) < 2 {
		return nil, err
	}
	return slices.Insert(words, 2, "--look"), nil
}

// ReadSent reads the result of the last upload of a host. It is absent if that went to another location.
// If looks is set, the host also lists the location.
func ReadSent(ctx context.Context, cluster *inventory.Cluster, h Host, looks bool) Reading[report.Sent] {
	b := cluster.Backup
	file := path.Join(b.Directory, report.SentFile(cluster.Name, h.Name))
	var sent report.Sent
	if err := needRoot(h.Remote); err != nil {
		return readingOf(sent, err)
	}
	args := []string{file, path.Join(b.Directory, report.SentFile(cluster.Name, ""))}
	if looks {
		command, err := lookCommand(h)
		if err != nil {
			return readingOf(sent, err)
		}
		args = append(args, command...)
	}
	text, err := h.run(ctx, remote.Command{Label: "read " + file, Script: sentScript, Args: args})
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
	results := map[string]report.Sent{}
	for i, h := range r.Evidence.Hosts {
		b.LeaderUnread = b.LeaderUnread && (cluster == "" || h.Sent.State != Present && h.Sent.State != Absent)
		sent := h.Sent.Value
		newest, ours := SentOf(sent, cluster, revision)
		if h.Sent.State != Present || !ours {
			continue
		}
		offset := r.Hosts[i].ClockOffset
		if at := newest.Add(-offset); !newest.IsZero() && at.After(b.Complete) && at.Sub(r.Now) < time.Minute {
			b.Complete = at
		}
		sent.Tried, sent.At = sent.Tried.Add(-offset), cmp.Or(sent.At, sent.Tried).Add(-offset)
		results[h.Name] = sent
	}
	useFailures(b, results)
}

// useFailures takes the latest error. That of one host does not count while the location has a snapshot of its period.
func useFailures(b *diagnosis.Backup, results map[string]report.Sent) {
	names := slices.SortedFunc(maps.Keys(results), func(x, y string) int {
		return cmp.Or(results[x].At.Compare(results[y].At), cmp.Compare(x, y))
	})
	isListed := slices.ContainsFunc(names, func(name string) bool { return results[name].Unlisted == "" })
	for _, name := range names {
		switch sent := results[name]; {
		case sent.Error != "" && sent.Tried.Sub(b.Complete) > desired.SendWindow(b.Every):
			b.Unsent, b.Error, b.Hint = append(b.Unsent, name), sent.Error, sent.Hint
		case !isListed && len(b.Unsent) == 0:
			b.Error, b.Hint = name+" cannot read "+b.To+": "+sent.Unlisted, sent.Hint
		case sent.Error == "" && sent.Own != "": // only a host that has sent has run the retention
			b.PruneFailed, b.PruneError = sent.Warning != "", sent.Warning
		}
	}
	slices.Sort(b.Unsent)
}
