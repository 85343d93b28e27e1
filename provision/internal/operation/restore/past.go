package restore

import (
	"context"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/workstation"
)

// Member is a member of a cluster that a restore replaces.
type Member = workstation.Member

// Past is what is known of the clusters that a restore replaces.
type Past struct {
	// Revision is the highest one that clients may have seen.
	Revision int64
	// Clusters are their IDs in hexadecimal.
	Clusters []string
	// Members are those of the last one.
	Members []Member
}

func (p *Past) saw(revision int64) { p.Revision = max(p.Revision, revision) }

func (p *Past) addClusters(ids ...string) {
	for _, id := range ids {
		if id != "" && !slices.Contains(p.Clusters, id) {
			p.Clusters = append(p.Clusters, id)
		}
	}
}

// spare forgets a cluster that goes on beside the restored one.
func (p *Past) spare(id string) {
	p.Members, p.Clusters = nil, slices.DeleteFunc(p.Clusters, func(other string) bool { return other == id })
}

func (p *Past) addMember(m Member) {
	if !slices.ContainsFunc(p.Members, func(other Member) bool { return other.ClientURL == m.ClientURL }) {
		p.Members = append(p.Members, m)
	}
}

// Learn adds what the workstation, the records of the hosts, copies of the data and running
// members tell.
func (p *Past) Learn(ctx context.Context, s *converge.Observer, copyOf *converge.Copy, found []datasource.Copy) {
	if s.Readings == nil {
		tools := &datasource.Reader{Unlocked: true}
		defer tools.TidyAll(ctx, s.Run)
		s.ReadCluster(ctx, converge.ReadOptions{HasFacts: true, Tools: tools})
	}
	known := s.Readings.Ledger.OrZero()
	if copyOf.Is && !workstation.IsSeparate(s.Cluster) { // it describes the original
		known = workstation.Ledger{}
	}
	p.addClusters(known.Replaced...)
	for _, h := range s.Hosts {
		p.addClusters(strings.Split(h.Facts.Record.Replaces+","+h.Facts.Restoring.Replaces, ",")...)
	}
	p.addClusters(known.ClusterID)
	for _, h := range s.Hosts {
		p.addClusters(h.Facts.Record.ClusterID)
	}
	for _, c := range found {
		p.addClusters(c.Cluster)
		p.saw(max(c.Revision, c.Reached))
	}
	for _, h := range s.Readings.Hosts {
		p.addClusters(h.Contents.OrZero().ClusterID)
		p.saw(max(h.Member.OrZero().View.Revision, h.History.OrZero().Revision))
		for _, m := range h.Contents.OrZero().Members {
			p.addMember(m)
		}
		for _, saved := range h.Scheduled.OrZero() {
			p.saw(saved.Revision)
		}
	}
	for _, m := range known.Members {
		p.addMember(m)
	}
	if len(p.Members) == 0 {
		p.readUnits(s.Run)
	}
}

// readUnits takes the members from the units of the hosts. A unit has only the peer URLs of the
// others, so their client port is taken to be the same as its own.
func (p *Past) readUnits(s *engine.Run) {
	for _, h := range s.Hosts {
		b, ok := planning.BootstrapOf(h.Facts.Files[h.Unit().Path].Text)
		own, err := url.Parse(h.Serving.ClientURL)
		if !ok || err != nil || h.Facts.Record.ClusterID == "" {
			continue
		}
		for _, member := range strings.Split(b.InitialCluster, ",") {
			name, text, _ := strings.Cut(member, "=")
			peer, err := url.Parse(text)
			if err != nil {
				continue
			}
			m := Member{ClusterID: h.Facts.Record.ClusterID, Name: name, ClientURL: own.Scheme + "://" + net.JoinHostPort(peer.Hostname(), own.Port())}
			if same := s.Only(func(h *engine.Host) bool { return h.Want.Member.PeerURL == text }); len(same) > 0 {
				m.ClientURL = same[0].Want.Member.ClientURL
			}
			p.addMember(m)
		}
	}
}

// Moves is what a restore means for other machines.
type Moves struct {
	// LeftBehind are the former members whose machines the restore does not reach. They must stay
	// off: together they can still serve the old data.
	LeftBehind []Member `json:"leftBehind,omitempty"`
	// Gone are the client URLs at which no member answers any more, and Endpoints those of the
	// new members. Both are empty if every former URL stays.
	Gone      []string `json:"gone,omitempty"`
	Endpoints []string `json:"endpoints,omitempty"`
}

// Moves compares the former members with hosts that a restore has not changed yet.
func (p *Past) Moves(hosts []*engine.Host) (moves Moves) {
	var endpoints []string
	for _, h := range hosts {
		endpoints = append(endpoints, h.Want.Member.ClientURL)
	}
	for _, m := range p.Members {
		if !slices.ContainsFunc(hosts, func(h *engine.Host) bool { return h.Name == m.Name && h.Facts.Record != (actual.Record{}) }) {
			moves.LeftBehind = append(moves.LeftBehind, m)
		}
		if !slices.Contains(endpoints, m.ClientURL) {
			moves.Gone, moves.Endpoints = append(moves.Gone, m.ClientURL), endpoints
		}
	}
	return moves
}

// remember notes in the ledger what the restore replaces, before the hosts forget it.
func (s *replaced) remember(context.Context) error {
	if s.plan.course().Inherits {
		return nil
	}
	s.plan.replaces = strings.Join(s.past.Clusters, ",")
	s.ledger.Update(func(e *workstation.Ledger) {
		// The ledger takes its own cluster for replaced only when it has seen the next one serve. Any other
		// cluster would count as replaced at once, also after the restore is given up.
		if last := s.last; last != "" && last != e.ClusterID && !e.Ended(last) {
			e.Saw(last, 0, time.Now())
			e.SetMembers(slices.DeleteFunc(slices.Clone(s.past.Members), func(m Member) bool { return m.ClusterID != last }))
		}
		e.Replace(s.past.Clusters, s.moves.LeftBehind)
		e.Revision = max(e.Revision, s.past.Revision, s.snapshot.Contents.Revision)
	})
	return nil
}
