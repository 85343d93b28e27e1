package diagnosis

import (
	"slices"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/report"
	"muster/provision/etcdclient"
)

// Voter is an entry of the member list. Only Name is certain to be known.
type Voter report.Voter

// MemberList returns the list of a member with a leader; nil if none has told one.
func (e Evidence) MemberList() []*etcdserverpb.Member {
	for i := range e.Hosts {
		if answer, ok := e.Hosts[i].Member.Get(); ok && len(answer.View.Members) > 0 {
			return answer.View.Members
		}
	}
	return nil
}

// Voters returns the voting members.
func (e Evidence) Voters() []Voter { return newCluster(e).voters }

// KnowsVoters reports whether a member has named them. Otherwise they are the best guess.
func (e Evidence) KnowsVoters() bool { return newCluster(e).listed }

// votersOf takes the most reliable source that there is.
func votersOf(c *cluster) (voters []Voter, listed bool) {
	if voters = c.without(outcasts(c)).listedVoters(); len(voters) > 0 {
		return voters, true
	}
	recorded := slices.ContainsFunc(c.examined, func(h examinedHost) bool { return h.ClusterID != "" })
	current := slices.ContainsFunc(c.examined, func(h examinedHost) bool { return h.ClusterID == c.ledger.ClusterID && h.ClusterID != "" })
	if current {
		for _, m := range c.ledger.Members {
			// Files without data are those of a member that is about to join, unless a restore has installed them.
			joins := c.Of(m.Name).Facts.Is(func(f Facts) bool { return f.CA != "" && f.Unfinished.Bytes == 0 })
			voters = append(voters, Voter{Name: m.Name, Started: !joins})
		}
	}
	// A restore records the IDs after the start of its members.
	restored := !current && len(switched(c)) > 0
	for _, h := range c.hosts { // the ledger may be older than the last member
		known := slices.ContainsFunc(voters, func(v Voter) bool { return v.Name == h.Name })
		neverJoined := h.Facts.Is(func(f Facts) bool { return f.ClusterID == "" }) && recorded && !restored
		if !known && !neverJoined && !h.Facts.Is(Facts.WasRemoved) {
			voters = append(voters, Voter{Name: h.Name})
		}
	}
	return voters, false
}

// listedVoters returns the list of a member with a leader, or else of the most advanced one.
func (e Evidence) listedVoters() (voters []Voter) {
	for _, m := range e.MemberList() {
		if !m.IsLearner && len(m.PeerURLs) > 0 {
			voters = append(voters, Voter{Name: m.Name, PeerURL: m.PeerURLs[0], Started: len(m.ClientURLs) > 0})
		}
	}
	if len(voters) > 0 {
		return voters
	}
	var revision int64
	for _, h := range e.Hosts {
		if history, ok := h.History.Get(); ok && len(history.Voters) > 0 && history.Revision > revision {
			voters, revision = nil, history.Revision
			for _, v := range history.Voters {
				voters = append(voters, Voter(v))
			}
		}
	}
	return voters
}

func (c *cluster) voter(name string) (_ Voter, listed bool) {
	if at := slices.IndexFunc(c.voters, func(v Voter) bool { return v.Name == name }); at >= 0 {
		return c.voters[at], true
	}
	return Voter{}, false
}

// Disagreement says how the member lists differ from each other or from the inventory; empty if they agree.
func (e Evidence) Disagreement() string { return e.without(outcasts(newCluster(e))).disagreement() }

func (e Evidence) disagreement() string {
	var expected []etcdclient.Expected
	var latest etcdclient.View
	views := map[string]etcdclient.View{}
	for _, h := range e.Hosts {
		expected = append(expected, etcdclient.Expected{Name: h.Name, PeerURL: h.PeerURL, ClientURL: h.ClientURL})
		if answer, ok := h.Member.Get(); ok && answer.Led() {
			views[h.Name] = answer.View
			if answer.View.RaftTerm > latest.RaftTerm {
				latest = answer.View
			}
		}
	}
	for name, v := range views { // an election between two answers is no disagreement
		if v.RaftTerm < latest.RaftTerm {
			v.Leader = latest.Leader
			views[name] = v
		}
	}
	if err := etcdclient.Agree(expected, views); err != nil {
		return err.Error()
	}
	return ""
}

func differentMemberLists(c *cluster) Findings {
	// A new member is listed without a name until it has its data, and no command can hasten that.
	isJoining := func(h host) bool {
		_, votes := c.voter(h.Name)
		return !votes && h.Receiving.Is(isTrue)
	}
	if slices.ContainsFunc(c.hosts, isJoining) {
		return nil
	}
	f := Finding{Where: Cluster, Code: MembersDiffer, What: c.disagreement(), Remedy: apply.run(), Next: apply}
	if added := only(c.hosts, func(h host) bool { return h.data.state == bare }); len(added) > 0 {
		f.What = "no member is installed on " + names(added, ", ")
		f.Remedy = "if muster remove has taken a host out, delete it from the inventory; to add it to the cluster, " + apply.run()
	}
	if f.What == "" {
		return nil
	}
	return Findings{f}
}
