package replica

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/hint"
	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/peerpb"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/sockets"
)

// guard controls access to the peer port: it accepts members, disconnects removed
// ones, and stops this member if it was removed itself.
type guard struct {
	*local
	removal sync.Once
	servers func() ([]raft.Server, error) // raft's latest configuration
	// told is the member list according to other members, read while this one knew
	// no leader.
	told   atomic.Pointer[[]machine.Member]
	cutOff int // how many removed members are, or will soon be
}

func (g *guard) isRemoved(member uint64) bool {
	_, found := slices.BinarySearch(g.machine.Membership().Removed(), member)
	return found
}

func (g *guard) removedError() error { return removedError(g.config.Dir, g.identity.Member) }

func removedError(dir string, member ID) error {
	return hint.Add(fmt.Errorf("%w: member %s cannot start again with the data in %s", peerport.ErrRemoved, member, dir), "to use this machine in the cluster, delete that directory, add a new member with `etcdctl member add`, and start it with --initial-cluster-state existing")
}

func replacedError(dir string) error {
	return hint.Add(fmt.Errorf("%w, so it cannot serve the data in %s", peerport.ErrReplaced, dir), "turn this machine off, or enter it in the inventory and run muster status")
}

// hasHadQuorum reports whether the data of this member is a history: only a quorum can commit an entry.
func (g *guard) hasHadQuorum() bool {
	applied, _ := g.machine.Applied()
	return applied > bootstrapIndex
}

// replaces is false before the first quorum. Until then the restore can be given up, and the old
// members may be the only ones with the writes of the clients.
func (g *guard) replaces(cluster uint64) bool {
	return g.hasHadQuorum() && slices.Contains(g.machine.Replaces(), cluster)
}

// giveWay stops a restored member that has never had a quorum, if so many old members run in the place of its
// peers that it cannot get one. It records nothing, because the restore may still be finished.
func (g *guard) giveWay(oldMembers int) {
	members := len(g.machine.Members())
	if oldMembers == 0 || 2*oldMembers < members || g.hasHadQuorum() {
		return
	}
	cause := fmt.Errorf("the data in %s is from a restore that has not ended, and %d of the %d members are still in the old cluster",
		g.config.Dir, oldMembers, members)
	g.fail(hint.Add(cause, "run muster status"))
}

// retire stops this member at once, because clients must not reach a second cluster.
func (g *guard) retire(toldBy string) {
	g.removal.Do(func() {
		g.logger.Error("another cluster has replaced this one", "reported-by", toldBy)
		g.updateIdentity(func(i *Identity) { i.Replaced = true })
		g.fail(replacedError(g.config.Dir))
	})
}

// membersChanged disconnects members that were removed, and stops this member if it
// is one of them.
func (g *guard) membersChanged() {
	if !g.identity.Founded && len(g.machine.Members()) > 0 {
		// From now on this member has data that it could lose.
		g.updateIdentity(func(i *Identity) { i.Founded = true })
	}
	if g.isRemoved(g.Member()) {
		g.leave()
	}
	removed := g.machine.Membership().Removed()
	if len(removed) == g.cutOff {
		return
	}
	g.cutOff = len(removed)
	// With a delay: a removed member may have sent the request itself and wait for
	// the response.
	time.AfterFunc(removalGrace, func() {
		for _, member := range removed {
			g.port.Expel(member)
			g.peers.forget(member)
		}
	})
}

// leave stops this member, which was removed from the cluster, after a short delay.
func (g *guard) leave() {
	g.removal.Do(func() {
		err := g.removedError()
		g.logger.Error("stopping", "error", err)
		g.updateIdentity(func(i *Identity) { i.Removed = true })
		time.AfterFunc(removalGrace, func() { g.fail(err) })
	})
}

// queryMembers contacts the other members while there is no leader. If this member
// was removed while it was down, the others tell it when it connects. If members
// joined in the meantime, one of which may be the leader, it learns their addresses.
func (g *guard) queryMembers(ctx context.Context) {
	for tick(ctx, 2*g.config.ElectionTimeout) {
		if g.leadership.current() != 0 {
			continue
		}
		var told []machine.Member
		oldMembers := 0
		for _, member := range g.machine.Members() {
			if member.ID == g.Member() {
				continue
			}
			attempt, cancel := context.WithTimeout(ctx, g.config.ElectionTimeout)
			if client, err := g.peers.client(member.ID, member.PeerURLs); err == nil {
				_, _ = client.Term(attempt, &peerpb.TermRequest{}) // to connect is what matters
			}
			response, err := askMembers(attempt, &g.config, member.PeerURLs)
			cancel()
			switch {
			case err != nil:
			case response.GetCluster() == g.Cluster():
				told = append(told, membersOfInfos(response.GetMembers())...)
			case slices.Contains(g.machine.Replaces(), response.GetCluster()):
				oldMembers++
			}
		}
		g.told.Store(&told)
		g.giveWay(oldMembers)
	}
}

// knownMembers returns every member that may connect. Before this member has a
// member list, these are the members from the flags. After a start the state machine
// may be behind the log, and the log behind the cluster, so the members of raft's
// latest configuration count too, and without a leader also those that other members
// report: the leader may be a member that this one does not know yet. Such a leader
// stays known while it leads, because it opens a new connection to send its snapshot.
func (g *guard) knownMembers() []machine.Member {
	known := slices.Clone(g.machine.Members())
	if len(known) == 0 {
		for _, peer := range g.config.Cluster.Peers {
			known = append(known, machine.Member{ID: peer.ID, Name: peer.Name, PeerURLs: peer.PeerURLs})
		}
	}
	if servers, err := g.servers(); err == nil {
		if members, err := raftconfig.Members(raft.Configuration{Servers: servers}); err == nil {
			known = append(known, members...)
		}
	}
	if told := g.told.Load(); told != nil {
		leader := g.leadership.current()
		for _, member := range *told {
			if leader == 0 || member.ID == leader {
				known = append(known, member)
			}
		}
	}
	return known
}

// authorize accepts certificates that a server can use and that are issued to the
// name of a member or to the host of one of its peer URLs. Where members connect with client
// certificates, such a certificate must have that host: those of muster's clients have none.
func (g *guard) authorize(certificate *x509.Certificate) error {
	serves := len(certificate.ExtKeyUsage)+len(certificate.UnknownExtKeyUsage) == 0 // it allows every usage
	for _, usage := range certificate.ExtKeyUsage {
		serves = serves || usage == x509.ExtKeyUsageServerAuth || usage == x509.ExtKeyUsageAny
	}
	if !serves && !g.config.SeparateClientCert {
		return fmt.Errorf("the certificate of %q is a client certificate, not a peer certificate", certificate.Subject.CommonName)
	}
	for _, member := range g.knownMembers() {
		if serves && member.Name != "" && member.Name == certificate.Subject.CommonName {
			return nil
		}
		for _, peerURL := range member.PeerURLs {
			if certificate.VerifyHostname(hostOf(peerURL)) == nil {
				return nil
			}
		}
	}
	return fmt.Errorf("the certificate of %q does not belong to a member of this cluster", certificate.Subject.CommonName)
}

// owners returns the members whose peer URL a certificate is valid for.
func (g *guard) owners(certificate *x509.Certificate) (owners []peerport.Owner) {
	listed, seen := g.machine.Members(), map[string]bool{}
	for _, member := range g.knownMembers() {
		owner := peerport.Owner{Started: !slices.ContainsFunc(listed, func(m machine.Member) bool { return m.ID == member.ID && len(m.ClientURLs) == 0 })}
		for _, peerURL := range member.PeerURLs {
			if !seen[peerURL] && certificate.VerifyHostname(hostOf(peerURL)) == nil {
				seen[peerURL], owner.Addresses = true, append(owner.Addresses, sockets.Address(peerURL))
			}
		}
		if len(owner.Addresses) > 0 {
			owners = append(owners, owner)
		}
	}
	return owners
}

// A removed member may be a little behind.
const (
	removalTries    = 50
	removalInterval = 20 * time.Millisecond
)

// notifyRemoved tells a member that its removal is committed at index. raft sends
// it that entry and then nothing more, so it would not learn of the commit.
func (e *engine) notifyRemoved(member uint64, at raftconfig.Address, index uint64) {
	removal := commit{leader: e.Member(), term: e.leadership.led(), index: index}
	go func() { // it ends when the transport closes
		for range removalTries {
			var response raft.AppendEntriesResponse
			err := e.transport.AppendOnce(raftconfig.ServerID(member), at.Encode(), commitMessage(removal), &response)
			lacksEntry := err == nil && !response.Success && response.Term <= removal.term
			if !lacksEntry || !tick(e.ctx, removalInterval) {
				return
			}
		}
	}()
}
