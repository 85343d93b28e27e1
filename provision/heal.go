package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/query"
	"muster/provision/internal/operation/rotation"
	"muster/provision/inventory"
	"muster/provision/plan"
	"muster/provision/remote"
)

// Healing is what Heal did.
type Healing struct {
	// Replaced are the hosts whose member had damaged data and was replaced.
	Replaced []string `json:"replaced"`
	// Renewed is how many changes the renewal of certificates needed; 0 if none was due.
	Renewed int    `json:"renewed"`
	Status  Status `json:"status"`
}

// ErrHealOff is returned for a cluster that may not be repaired without a person.
var ErrHealOff = hint.Add(errors.New("the inventory does not allow automatic repair"), "add heal: true to the inventory")

// Heal repairs what needs no decision of a person. It replaces the members whose data is damaged,
// one after the other and while the others have a quorum, and renews the certificates that are
// due. It makes no other change: if the hosts differ from the inventory, no member is replaced.
func Heal(ctx context.Context, cluster *inventory.Cluster, o Options) (*Healing, error) {
	if !cluster.Heal {
		return nil, ErrHealOff
	}
	o = o.withDefaults()
	watch, healing := &dailyJob{cluster: cluster, o: o, begun: time.Now()}, &Healing{Replaced: []string{}}
	for range cluster.Hosts {
		damaged, err := findDamaged(ctx, cluster, o)
		if err != nil {
			return nil, err
		}
		if damaged == "" {
			break
		}
		replacing := o
		replacing.Confirm = func(_ context.Context, p *plan.Plan) (bool, error) { return true, replacesOnly(p, damaged) }
		if _, err := ReplaceHosts(ctx, cluster, replacing, []string{damaged}); err != nil {
			return nil, err
		}
		healing.Replaced = append(healing.Replaced, damaged)
	}
	due, err := certificatesDue(ctx, cluster, o)
	if err != nil {
		return nil, err
	}
	if due {
		report, err := runRenewal(ctx, cluster, o, Renewal{}, nil)
		if err != nil {
			return nil, err
		}
		healing.Renewed = report.Changes
	}
	if err = watch.lookAgain(ctx); err == nil && o.Unattended {
		err = watch.confirm(ctx)
	}
	if err != nil {
		return nil, err
	}
	if healing.Status = *watch.status; healing.Status.Healthy { // otherwise the caller shows the status
		watch.reportFindings()
	}
	if err := watch.reportDirectory(); err != nil {
		return nil, err
	}
	return healing, nil
}

// replacesOnly returns an error if a plan changes more than the member of one host. Another one
// could be restarted, and the cluster would lose its quorum.
func replacesOnly(p *plan.Plan, host string) error {
	for _, c := range p.Changes {
		isMember := c.Kind == plan.Member && c.Name == host
		isCertificate := c.Kind == plan.Certificate && strings.HasPrefix(c.Name, "hosts/"+host+"/")
		if c.Action == plan.Note || c.Host == host || isMember || isCertificate {
			continue
		}
		return hint.Add(fmt.Errorf("the member on %s is damaged, but the hosts also differ from the inventory: %s", host, c), "run muster apply to review the changes, then muster replace "+host)
	}
	return nil
}

// certificatesDue reports whether a certificate expires soon or does not fit any
// more. The CA is left to a person: other clients must learn of a new one.
func certificatesDue(ctx context.Context, cluster *inventory.Cluster, o Options) (bool, error) {
	s, err := begin("certs renew", cluster, o)
	if err != nil {
		return false, err
	}
	defer finish(s, o)
	glance(ctx, s)
	var due bool
	look := rotation.Rotation{State: s, KeepNames: true, Due: &due}
	err = look.RenewCertificates(Renewal{}.dueIn(cluster))(ctx)
	if err == nil && !due && !o.ByHand { // otherwise the renewal notes its own run
		s.Ledger.RememberRenewal(ctx)
	}
	return due, err
}

// findDamaged returns the name of the first host whose member has damaged data, or "".
func findDamaged(ctx context.Context, cluster *inventory.Cluster, o Options) (string, error) {
	o = o.withDefaults()
	s, unreachable, err := beginAsking(ctx, "status", cluster, o)
	if err != nil {
		return "", err
	}
	defer finish(s, o)
	if err := someReached(s.Run, unreachable); err != nil {
		return "", shared.WithJournals(ctx, s.Run, err)
	}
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
		Label: "look for data that was moved aside", Functions: hostdata.LookFunctions, Script: movedTodayScript,
		Args: []string{path.Clean(h.Want.Member.DataDir)},
	})
	if err != nil {
		return err
	}
	if earlier := strings.Join(moved.Subjects(), ", "); earlier != "" {
		return hint.Add(fmt.Errorf("%s: the data is damaged again, a day or less after the member was replaced", h.Name), fmt.Sprintf("check the disk of the host (its old data is in %s), then run muster replace %s", earlier, h.Name))
	}
	return nil
}
