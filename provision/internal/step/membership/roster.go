package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/provision/etcdclient"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
)

// Roster is the member list and the state of each member.
type Roster struct {
	Members   planning.Members // empty when no member could be asked
	Views     map[string]etcdclient.View
	Leader    uint64
	ClusterID uint64
}

// ID returns the ID of a host's member in the list; 0 when it is not there.
func (r Roster) ID(h *engine.Host) uint64 {
	l, _ := r.Members.Find(h.Want.Member)
	return l.ID
}

// Wanted returns the members of the hosts that the operation works on.
func (c *Cluster) Wanted() []desired.Member {
	all := make([]desired.Member, len(c.Hosts))
	for i, h := range c.Hosts {
		all[i] = h.Want.Member
	}
	return all
}

// Expected returns what the members should say of each other.
func (c *Cluster) Expected() []etcdclient.Expected {
	var expected []etcdclient.Expected
	for _, m := range c.Wanted() {
		expected = append(expected, etcdclient.Expected{Name: m.Name, PeerURL: m.PeerURL, ClientURL: m.ClientURL})
	}
	return expected
}

// Look asks the member of every host, and returns the views of those that answer.
func (c *Clients) Look(ctx context.Context, hosts []*engine.Host) (map[string]etcdclient.View, error) {
	var mu sync.Mutex
	views := map[string]etcdclient.View{}
	errs := make([]error, len(hosts))
	var wg sync.WaitGroup
	for i, h := range hosts {
		wg.Go(func() {
			call, cancel := context.WithTimeout(ctx, c.callLimit())
			defer cancel()
			v, err := ask(call, c, h, h.Serving.ClientURL, etcdclient.Look)
			if errors.Is(err, errNotListening) {
				err = fmt.Errorf("no connection to %s is possible from this host", h.Serving.ClientURL)
			}
			if err != nil {
				errs[i] = engine.OnHost(h.Name, fmt.Errorf("%s: %w", h.Name, err))
				return
			}
			mu.Lock()
			views[h.Name] = v
			mu.Unlock()
		})
	}
	wg.Wait()
	return views, errors.Join(errs...)
}

// Ask puts the roster together from the members of some hosts, and of the listed members
// that are on no host of the inventory. It does not ask those whose views are known already.
func (c *Clients) Ask(ctx context.Context, hosts []*engine.Host, known map[string]etcdclient.View) Roster {
	views, err := c.Look(ctx, slices.DeleteFunc(slices.Clone(hosts), func(h *engine.Host) bool { return known[h.Name].MemberID != 0 }))
	maps.Copy(views, known)
	if err != nil {
		c.Log.Debug("not all members answer", "error", err)
	}
	answer := Roster{Views: views}
	var from *engine.Host
	var v etcdclient.View
	if from = ofLargestCluster(hosts, views); from != nil {
		v = views[from.Name]
	} else if len(c.Former) > 0 {
		from = c.Hosts[0]
		_, v = c.askFormer(ctx)
	}
	answer.Leader, answer.ClusterID = v.Leader, v.ClusterID
	for _, m := range v.Members {
		answer.Members = append(answer.Members, planning.Listed{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs,
			ClientURLs: m.ClientURLs, Learner: m.IsLearner, Replaced: slices.Contains(c.Replaced, m.ID), Ignored: c.isAbsent(m)})
	}
	var wg sync.WaitGroup
	for i := range answer.Members {
		l := &answer.Members[i]
		if at := slices.IndexFunc(c.Hosts, func(h *engine.Host) bool {
			return slices.Contains(l.PeerURLs, h.Want.Member.PeerURL) || h.Name == l.Name
		}); at >= 0 {
			v, ok := views[c.Hosts[at].Name]
			l.Alive = ok && v.Leader != 0 && v.MemberID == l.ID
			continue
		}
		wg.Go(func() { l.Alive = c.isAlive(ctx, from, l.ID, l.ClientURLs) })
	}
	wg.Wait()
	return answer
}

// ofLargestCluster returns the first host with a member list, or nil. If one serves another cluster, the majority counts.
func ofLargestCluster(hosts []*engine.Host, views map[string]etcdclient.View) (first *engine.Host) {
	count := map[uint64]int{}
	for _, v := range views {
		count[v.ClusterID]++
	}
	for _, h := range hosts {
		if v := views[h.Name]; hasList(v) && (first == nil || count[v.ClusterID] > count[views[first.Name].ClusterID]) {
			first = h
		}
	}
	return first
}

func hasList(v etcdclient.View) bool { return v.Leader != 0 && len(v.Members) > 0 }

// askFormer returns the first of Former that has a leader, and its view. The URL is empty if none has.
func (c *Clients) askFormer(ctx context.Context) (url string, _ etcdclient.View) {
	ctx, cancel := context.WithTimeout(ctx, c.callLimit())
	defer cancel()
	views := make([]etcdclient.View, len(c.Former))
	answered := make(chan int, len(views))
	for i, at := range c.Former {
		go func() {
			views[i], _ = ask(ctx, c, c.Hosts[0], at, etcdclient.Look) // the others may answer
			answered <- i
		}()
	}
	for range views {
		if i := <-answered; hasList(views[i]) {
			return c.Former[i], views[i]
		}
	}
	return "", etcdclient.View{}
}

// isAbsent reports whether the operation leaves a listed member as it is.
func (c *Cluster) isAbsent(m *etcdserverpb.Member) bool {
	has := func(h *engine.Host) bool {
		return h.Name == m.Name || slices.Contains(m.PeerURLs, h.Want.Member.PeerURL)
	}
	return slices.ContainsFunc(c.Absent, has) || c.KeepOthers && !slices.ContainsFunc(c.Hosts, has)
}

// AskAll is Ask for every host whose member can be in the cluster already.
func (c *Clients) AskAll(ctx context.Context) Roster {
	return c.Ask(ctx, c.Only(func(h *engine.Host) bool { return !h.Role.New() }), nil)
}

// isAlive asks a member that is on no host of the inventory for its status.
func (c *Clients) isAlive(ctx context.Context, from *engine.Host, id uint64, urls []string) bool {
	if len(urls) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, c.callLimit())
	defer cancel()
	status, err := ask(ctx, c, from, urls[0], statusOf)
	return err == nil && status.Leader != 0 && status.Header.MemberId == id
}
