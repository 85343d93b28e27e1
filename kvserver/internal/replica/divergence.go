package replica

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/hint"
	"muster/kvserver/internal/network/peerport"
	"muster/kvserver/internal/replica/internal/compressed"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/internal/transport"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/report/lineage"
)

// ErrDiverged is why a member stops, or does not start, whose history differs from that of
// the cluster.
var ErrDiverged = errors.New("the history of this member differs from that of the cluster")

// Divergence says how the history of a member differs from that of the cluster.
type Divergence struct {
	// Own is the side of this member, and Other that of a member of the cluster that has a leader.
	Own   Side `json:"own"`
	Other Side `json:"other"`
	// CommonRevision is the last one that both sides have; 0 if it is unknown.
	CommonRevision int64 `json:"commonRevision,omitempty"`
}

// Side is how far one of two histories goes. History and Revision are 0 if they are unknown.
type Side struct {
	Member   ID     `json:"member"`
	Name     string `json:"name,omitempty"`
	History  ID     `json:"history,omitempty"`
	Term     uint64 `json:"term"`
	Index    uint64 `json:"index"`
	Revision int64  `json:"revision,omitempty"`
}

func (s Side) String() string {
	text := fmt.Sprintf("%s (%s) is at term %d, index %d", s.Name, s.Member, s.Term, s.Index)
	if s.Revision != 0 {
		text += fmt.Sprintf(", revision %d", s.Revision)
	}
	if s.History != 0 {
		text += " of history " + s.History.String()
	}
	return text
}

func (d Divergence) String() string {
	text := fmt.Sprintf("%s, and %s", d.Own, d.Other)
	if d.CommonRevision != 0 {
		text += fmt.Sprintf("; they agree up to revision %d", d.CommonRevision)
	}
	return text
}

func (d Divergence) error(dir string) error {
	return hint.Add(fmt.Errorf("%w: %s (the data in %s is kept)", ErrDiverged, d, dir),
		"run muster status: muster recover --from %[1]s keeps this data, and muster replace %[1]s keeps that of the others (without muster: stop the others and pass --force-new-cluster, or remove this member and add it again)", d.Own.Name)
}

// historyCheck keeps members with different histories apart. Of two such members, the one
// without a leader stops if the other one has a leader: a quorum has the other history then.
type historyCheck struct {
	*engine
	stopping sync.Once
	// overwritten is set once a leader has tried to overwrite an applied entry.
	overwritten atomic.Bool

	mu        sync.Mutex
	conflicts map[uint64]bool // by member, as of the last connection
}

// introduction is what two members exchange on each new connection.
type introduction struct {
	Lineage lineage.Lineage `json:"lineage"`
	// Led reports that the member has applied an entry of its present leader.
	Led bool `json:"led"`
}

func (c *historyCheck) own() introduction {
	own := c.machine.Lineage()
	term, leader := c.view()
	return introduction{own, leader != 0 && own.Tip().Number == term && !c.overwritten.Load()}
}

// Introduce implements peerport.Acquaintance.
func (c *historyCheck) Introduce() []byte {
	text, _ := json.Marshal(c.own()) // it has nothing that could fail
	return text
}

// Meet implements peerport.Acquaintance.
func (c *historyCheck) Meet(member uint64, text []byte) error {
	var other introduction
	if err := json.Unmarshal(text, &other); err != nil {
		return fmt.Errorf("read the history of member %x: %w", member, err)
	}
	own := c.own()
	fork, differ := lineage.Compare(own.Lineage, other.Lineage)
	c.mu.Lock()
	c.conflicts[member] = differ
	c.mu.Unlock()
	if !differ {
		return nil
	}
	found := Divergence{c.side(c.Member(), own.Lineage), c.side(member, other.Lineage), fork.Revision}
	if other.Led && !own.Led {
		c.diverge(found)
	}
	return hint.Add(fmt.Errorf("the histories of two members differ: %s", found), "run muster status")
}

func (c *historyCheck) side(id uint64, of lineage.Lineage) Side {
	tip := of.Tip()
	side := Side{Member: ID(id), Name: "member", History: ID(of.ID), Term: tip.Number, Index: tip.Last, Revision: tip.Revision}
	if id == c.Member() {
		side.Name = c.config.Self.Name
	} else if m, known := c.member(id); known && m.Name != "" {
		side.Name = m.Name
	}
	return side
}

func (c *historyCheck) member(id uint64) (machine.Member, bool) {
	members := c.machine.Members()
	if at := slices.IndexFunc(members, func(m machine.Member) bool { return m.ID == id }); at >= 0 {
		return members[at], true
	}
	return machine.Member{}, false
}

// diverge stops this member for good.
func (c *historyCheck) diverge(found Divergence) {
	c.stopping.Do(func() {
		c.updateIdentity(func(i *Identity) { i.Diverged = &found })
		c.fail(found.error(c.config.Dir))
	})
}

// differing returns the present members whose history differs from that of this member.
func (c *historyCheck) differing() []uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(c.others(), func(id uint64) bool { return !c.conflicts[id] })
}

// errOverwrites refuses the messages of a leader that lacks applied entries of this member.
var errOverwrites = errors.New("the leader's log contradicts entries that this member has applied")

// screen returns an error for a raft message that raft must not see. It covers the leader that
// the introductions do not: one that is elected while its connection is open.
func (c *historyCheck) screen(command any) error {
	if c.overwritten.Load() {
		return errOverwrites
	}
	var header raft.RPCHeader
	var term uint64
	var at *raft.Log
	switch request := command.(type) {
	case *raft.AppendEntriesRequest:
		header, term, at = request.RPCHeader, request.Term, c.contradiction(request.Entries)
	case *raft.InstallSnapshotRequest:
		if c.machine.Lineage().Excludes(request.LastLogIndex, request.LastLogTerm) {
			header, term, at = request.RPCHeader, request.Term, &raft.Log{Index: request.LastLogIndex, Term: request.LastLogTerm}
		}
	}
	if at == nil {
		return nil
	}
	// A deposed leader may lack entries that were committed after its term. raft rejects it.
	if own, err := c.log.GetUint64(raftTermKey); err != nil || term < own {
		return err
	}
	if leader, err := raftconfig.MemberID(raft.ServerID(header.ID)); err == nil && !c.overwritten.Swap(true) {
		go c.giveWay(leader, at)
	}
	return errOverwrites
}

// contradiction returns the first entry that differs from the applied one with its index.
func (c *historyCheck) contradiction(entries []*raft.Log) *raft.Log {
	applied, _ := c.machine.Applied()
	if len(entries) == 0 || entries[0].Index > applied {
		return nil
	}
	history := c.machine.Lineage()
	for _, entry := range entries {
		if entry.Index > applied {
			break
		}
		var own raft.Log
		sameTerm := c.log.GetLog(entry.Index, &own) == nil && own.Term == entry.Term
		if history.Excludes(entry.Index, entry.Term) || sameTerm && differs(&own, entry) {
			return entry
		}
	}
	return nil
}

// giveWay stops this member because of an entry of a leader. The leader first gets time to commit
// the entry: its introduction then tells where the histories have parted.
func (c *historyCheck) giveWay(leader uint64, entry *raft.Log) {
	ctx, cancel := context.WithTimeout(c.ctx, c.config.ElectionTimeout)
	defer cancel()
	for m, known := c.member(leader); known && tick(ctx, c.config.ElectionTimeout/10); {
		c.greet(ctx, m)
	}
	if c.ctx.Err() == nil {
		other := lineage.Lineage{Terms: []lineage.Term{{Number: entry.Term, Last: entry.Index}}}
		c.diverge(Divergence{Own: c.side(c.Member(), c.machine.Lineage()), Other: c.side(leader, other)})
	}
}

const (
	// firstGreeting is how long a start waits for members that do not answer.
	firstGreeting = 500 * time.Millisecond
	greetInterval = 10 * time.Second
)

// run compares the histories regularly, because connections between members last long.
func (c *historyCheck) run(ctx context.Context) {
	for tick(ctx, c.config.Platform.Interval(greetInterval)) {
		c.greetAll(ctx, greetInterval)
	}
}

// greetAll exchanges introductions with every other member.
func (c *historyCheck) greetAll(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var greetings sync.WaitGroup
	for _, member := range c.machine.Members() {
		if member.ID != c.Member() {
			greetings.Go(func() { c.greet(ctx, member) })
		}
	}
	greetings.Wait()
}

// greet opens a connection only for what its opening exchanges.
func (c *historyCheck) greet(ctx context.Context, member machine.Member) {
	conn, err := transport.DialInTurn(ctx, member.PeerURLs, func(ctx context.Context, address string) (net.Conn, error) {
		return c.port.Dial(ctx, peerport.RPC, address, member.ID)
	})
	if err == nil {
		_ = conn.Close()
	}
}

// differs compares an entry of the log with a received one, which may be compressed.
func differs(own, received *raft.Log) bool {
	plain, err := compressed.Plain(received)
	return err != nil || own.Type != received.Type || !bytes.Equal(own.Data, plain)
}
