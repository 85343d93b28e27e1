package collector

import (
	"slices"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/provision/etcdclient"
	"muster/provision/internal/diagnosis"
)

// memberList returns the list of a member with a leader.
func (e *Evidence) memberList() []*etcdserverpb.Member {
	for i := range e.Hosts {
		if list := e.Hosts[i].Member.Value.View.Members; len(list) > 0 {
			return list
		}
	}
	return nil
}

func (e *Evidence) listedID(h HostReadings) string {
	for _, m := range e.memberList() {
		if m.Name == h.Name && slices.Contains(m.PeerURLs, h.PeerURL) {
			return hexID(m.ID)
		}
	}
	return ""
}

// listMembers determines the voters, from the most reliable source that there is.
func (r *Result) listMembers() {
	var expected []etcdclient.Expected
	var latest etcdclient.View
	views := map[string]etcdclient.View{}
	own := r.Evidence.without(diagnosis.Outcasts(r.Observation))
	for _, h := range own.Hosts {
		expected = append(expected, etcdclient.Expected{Name: h.Name, PeerURL: h.PeerURL, ClientURL: h.ClientURL})
		if answer := h.Member.Value; answer.Led() {
			if views[h.Name] = answer.View; answer.View.RaftTerm > latest.RaftTerm {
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
		r.Disagreement = err.Error()
	}
	r.Voters = own.listedVoters()
	if r.Listed = len(r.Voters) > 0; r.Listed {
		return
	}
	recorded := slices.ContainsFunc(r.Hosts, func(h diagnosis.Host) bool { return h.ClusterID != "" })
	current := slices.ContainsFunc(r.Hosts, func(h diagnosis.Host) bool { return h.ClusterID == r.Ledger.ClusterID && h.ClusterID != "" })
	if current {
		for _, m := range r.Ledger.Members {
			// Files without data are those of a member that is about to join, unless a restore has installed them.
			joins := slices.ContainsFunc(r.Hosts, func(h diagnosis.Host) bool { return h.Name == m.Name && h.CA != "" && h.Unfinished.Bytes == 0 })
			r.Voters = append(r.Voters, diagnosis.Voter{Name: m.Name, Started: !joins})
		}
	}
	// A restore records the IDs after the start of its members.
	switched := !current && slices.ContainsFunc(r.Hosts, func(h diagnosis.Host) bool { return h.Unfinished.Finish.Verb != "" })
	for _, h := range r.Hosts { // the ledger may be older than the last member
		known := slices.ContainsFunc(r.Voters, func(v diagnosis.Voter) bool { return v.Name == h.Name })
		if !known && !h.WasRemoved() && (h.ClusterID != "" || h.Unreachable != "" || !recorded || switched) {
			r.Voters = append(r.Voters, diagnosis.Voter{Name: h.Name})
		}
	}
}

// listedVoters returns the list of a member with a leader, or else of the most advanced one.
func (e *Evidence) listedVoters() (voters []diagnosis.Voter) {
	for _, m := range e.memberList() {
		if !m.IsLearner && len(m.PeerURLs) > 0 {
			voters = append(voters, diagnosis.Voter{Name: m.Name, PeerURL: m.PeerURLs[0], Started: len(m.ClientURLs) > 0})
		}
	}
	if len(voters) > 0 {
		return voters
	}
	var revision int64
	for _, h := range e.Hosts {
		if told := h.History.Value; len(told.Voters) > 0 && told.Revision > revision {
			voters, revision = nil, told.Revision
			for _, v := range told.Voters {
				voters = append(voters, diagnosis.Voter(v))
			}
		}
	}
	return voters
}
