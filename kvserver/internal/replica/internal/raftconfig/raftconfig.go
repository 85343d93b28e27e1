// Package raftconfig translates between members and the servers of raft's configuration.
package raftconfig

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/store/machine"
)

const (
	voterRole   = "voter"
	learnerRole = "learner"
)

// Address holds the role and the peer URLs of a member. raft's configuration
// stores it as the server address, so that a configuration entry contains the
// complete member list: the role that clients see, then the peer URLs, separated by
// spaces.
//
// A member that was added as a voter and has not caught up yet has the role voter,
// but is a Nonvoter for raft if it would enlarge the quorum.
type Address struct {
	Learner  bool
	PeerURLs []string
}

// Encode returns the address as raft stores it.
func (p Address) Encode() raft.ServerAddress {
	role := voterRole
	if p.Learner {
		role = learnerRole
	}
	return raft.ServerAddress(role + " " + strings.Join(p.PeerURLs, " "))
}

// ParseAddress is the inverse of Encode.
func ParseAddress(address raft.ServerAddress) (Address, error) {
	fields := strings.Fields(string(address))
	if len(fields) < 2 || fields[0] != voterRole && fields[0] != learnerRole {
		return Address{}, fmt.Errorf("raft server address %q must be a role followed by peer URLs", address)
	}
	return Address{Learner: fields[0] == learnerRole, PeerURLs: fields[1:]}, nil
}

// WaitsToVote reports whether the member will be promoted to voter once it has
// caught up.
func WaitsToVote(server raft.Server) bool {
	at, err := ParseAddress(server.Address)
	return err == nil && !at.Learner && server.Suffrage != raft.Voter
}

// Members is the member list that a configuration stands for.
func Members(configuration raft.Configuration) ([]machine.Member, error) {
	var members []machine.Member
	for _, server := range configuration.Servers {
		id, err := MemberID(server.ID)
		if err != nil {
			return nil, err
		}
		at, err := ParseAddress(server.Address)
		if err != nil {
			return nil, err
		}
		members = append(members, machine.Member{ID: id, PeerURLs: at.PeerURLs, Learner: at.Learner})
	}
	return members, nil
}

// ServerID is a member's id as raft knows it.
func ServerID(member uint64) raft.ServerID {
	return raft.ServerID(strconv.FormatUint(member, 16))
}

// MemberID is the inverse of ServerID.
func MemberID(server raft.ServerID) (uint64, error) {
	id, err := strconv.ParseUint(string(server), 16, 64)
	if err != nil {
		return 0, fmt.Errorf("raft server ID %q is not a member ID: %w", server, err)
	}
	return id, nil
}

// Route is what raft's transport dials: a member's id before its address, so
// that nothing has to be looked up, not even for a member that is being
// removed.
func Route(id raft.ServerID, address raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + " " + address
}

// ParseRoute is the inverse of Route.
func ParseRoute(target raft.ServerAddress) (uint64, Address, error) {
	id, address, _ := strings.Cut(string(target), " ")
	member, err := MemberID(raft.ServerID(id))
	if err != nil {
		return 0, Address{}, err
	}
	at, err := ParseAddress(raft.ServerAddress(address))
	return member, at, err
}

// Find returns the server with the member's id.
func Find(servers []raft.Server, member uint64) (raft.Server, bool) {
	i := slices.IndexFunc(servers, func(s raft.Server) bool { return s.ID == ServerID(member) })
	if i < 0 {
		return raft.Server{}, false
	}
	return servers[i], true
}

// Voters returns the members that are not learners.
func Voters(members []machine.Member) []machine.Member {
	return slices.DeleteFunc(slices.Clone(members), func(m machine.Member) bool { return m.Learner })
}

// Quorum returns the majority of a number of voters.
func Quorum(members int) int { return members/2 + 1 }
