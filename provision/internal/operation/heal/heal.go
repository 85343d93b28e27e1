// Package heal decides which member may be replaced without a person, and defragments an etcd.
package heal

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/query"
	"muster/provision/plan"
	"muster/provision/remote"
)

// FindDamaged returns the name of the first host whose member has damaged data, or "". The error says why it must not be replaced.
func FindDamaged(ctx context.Context, s *converge.State, unreachable []error) (string, error) {
	seen := s.Observer.ReadCluster(ctx, converge.ReadOptions{Unreachable: unreachable, Compare: true})
	found := seen.Findings
	if f, blocked := found.Blocking(); blocked {
		return "", hint.Add(fmt.Errorf("%s: %s", f.Where, f.What), f.Remedy)
	}
	var first *engine.Host
	for _, h := range s.Hosts {
		if f, damaged := found.Having(diagnosis.Healed).About(h.Name); damaged {
			h.Warn(f.What)
			first = cmp.Or(first, h)
		}
	}
	if first == nil {
		return "", nil
	}
	if err := diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Heal, Names: []string{first.Name}}, seen.Evidence); err != nil {
		return "", err
	}
	return first.Name, notReplacedToday(ctx, first)
}

// ReplacesOnly returns an error if a plan changes more than the member of one host. Another one
// could be restarted, and the cluster would lose its quorum.
func ReplacesOnly(p *plan.Plan, host string) error {
	for _, c := range p.Changes {
		isMember := c.Kind == plan.Member && c.Name == host
		isCertificate := c.Kind == plan.Certificate && strings.HasPrefix(c.Name, "hosts/"+host+"/")
		if c.Action == plan.Note || c.Host == host || isMember || isCertificate {
			continue
		}
		return hint.Add(fmt.Errorf("the member on %s is damaged, but the hosts also differ from the inventory: %s", host, c),
			"run muster apply to review the changes, then muster replace "+host)
	}
	return nil
}

// movedTodayScript prints the copies of the data directory $1 that were moved aside within a day.
const movedTodayScript = `now=$(must date +%s)
moved_today() {
	case ${1##*/} in *` + hostdata.ReplacedMark + `*) ;; *) return ;; esac
	if moved=$(must stat -c %Z "$1") && [ $((now - moved)) -lt 86400 ]; then section moved "$1"; fi
}
each_aside "$1" moved_today`

// notReplacedToday returns an error if the host had another member within the last day. The disk
// itself is damaged then, and each replacement would keep a copy of the data.
func notReplacedToday(ctx context.Context, h *engine.Host) error {
	moved, err := query.All(ctx, h.Remote, remote.Command{
		Label: "look for old data that was renamed", Functions: hostdata.LookFunctions, Script: movedTodayScript,
		Args: []string{path.Clean(h.Want.Member.DataDir)},
	})
	if err != nil {
		return err
	}
	if earlier := strings.Join(moved.Subjects(), ", "); earlier != "" {
		return hint.Add(fmt.Errorf("%s: the data is damaged again, a day or less after the member was replaced", h.Name),
			fmt.Sprintf("check the disk of the host (its old data is in %s), then run muster replace %s", earlier, h.Name))
	}
	return nil
}
