package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/store/machine"
)

const (
	// exemptAttempts bounds how often ProposeDespiteNoSpace lifts the alarms. Another member can raise
	// its alarm at the same time.
	exemptAttempts = 5
	// disarmChecks is in how many checks in a row, one each election timeout, there must be space.
	disarmChecks = 3
)

// ProposeDespiteNoSpace is Propose for a small request that the alarm NOSPACE must not refuse.
//
// The state machine has no exception for it, because members of every release and with any flags
// must apply an entry alike. The request is queued between requests that disarm the alarms and raise
// them again. As a rule these become one log entry, so the alarms never appear disarmed. If a batch
// ends between them, the checks of the quota and the disks raise a lost alarm again.
func (r *Replica) ProposeDespiteNoSpace(ctx context.Context, request *pb.InternalRaftRequest) (Outcome, error) {
	// The plain attempt also brings the alarms of this member's store up to date.
	outcome, err := r.Propose(ctx, request)
	for range exemptAttempts {
		if err != nil || !errors.Is(outcome.Err, machine.ErrNoSpace) {
			break
		}
		var disarm, raise []*pb.InternalRaftRequest
		for _, member := range r.space.alarmed() {
			disarm = append(disarm, noSpaceRequest(pb.AlarmRequest_DEACTIVATE, member))
			raise = append(raise, noSpaceRequest(pb.AlarmRequest_ACTIVATE, member))
		}
		outcome, err = r.submitter.submitBetween(ctx, 0, disarm, request, raise, asking{})
	}
	return outcome, err
}

func noSpaceRequest(action pb.AlarmRequest_AlarmAction, member uint64) *pb.InternalRaftRequest {
	return &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_NOSPACE, MemberID: member}}
}

// alarmed returns the members that have raised NOSPACE.
func (s *space) alarmed() (members []uint64) {
	for _, alarm := range s.machine.Alarms() {
		if alarm.GetAlarm() == pb.AlarmType_NOSPACE {
			members = append(members, alarm.GetMemberID())
		}
	}
	return members
}

// DisarmNoSpace disarms NOSPACE whenever the store has at most maxInUse bytes in use and the disks of
// a quorum have room. It works until ctx ends.
func (r *Replica) DisarmNoSpace(ctx context.Context, maxInUse int64) {
	var passed map[uint64]int // checks in a row, by the member of the alarm
	for range periodic.Every(ctx.Done(), r.config.ElectionTimeout) {
		attempt, cancel := context.WithTimeout(ctx, 5*r.config.ElectionTimeout)
		before := passed
		passed = map[uint64]int{}
		for _, member := range r.space.needlessAlarms(attempt, maxInUse) {
			if checks := before[member] + 1; checks < disarmChecks {
				passed[member] = checks
			} else if outcome, err := r.Propose(attempt, noSpaceRequest(pb.AlarmRequest_DEACTIVATE, member)); err == nil && outcome.Err == nil {
				r.logger.Info("disarmed alarm NOSPACE: there is space again", "raised-by", fmt.Sprintf("%x", member))
			}
		}
		cancel()
	}
}

// needlessAlarms returns the members whose alarms this member may disarm. Another voter that answers
// decides about its own alarm, because it may have a smaller quota.
func (s *space) needlessAlarms(ctx context.Context, maxInUse int64) []uint64 {
	if len(s.alarmed()) == 0 || s.Linearize(ctx) != nil || s.machine.Space().InUse() > maxInUse {
		return nil
	}
	room, voters, err := s.askVoters(ctx)
	if err != nil || countRoom(room) <= voters/2 {
		return nil
	}
	return slices.DeleteFunc(s.alarmed(), func(member uint64) bool {
		_, answers := room[member]
		return answers && member != s.Member()
	})
}
