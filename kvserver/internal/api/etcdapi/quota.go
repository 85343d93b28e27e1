package etcdapi

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/internal/store/machine"
)

// The assumed cost of a request in bytes, in addition to its keys and values; the
// same as in etcd (server/storage/quota.go).
const (
	leaseCost = 64
	keyCost   = 256
)

func putCost(r *pb.PutRequest) int64 {
	return int64(keyCost + len(r.GetKey()) + len(r.GetValue()))
}

// txnCost is the cost of the more expensive branch, and 0 without a put.
func txnCost(r *pb.TxnRequest) int64 {
	return max(branchCost(r.GetSuccess()), branchCost(r.GetFailure()))
}

func branchCost(ops []*pb.RequestOp) (cost int64) {
	for _, op := range ops {
		if put := op.GetRequestPut(); put != nil {
			cost += putCost(put)
		}
		if txn := op.GetRequestTxn(); txn != nil {
			cost += txnCost(txn)
		}
	}
	return cost
}

// checkSpace refuses a request that would exceed the quota, after raising the alarm
// with which every member refuses it. As in etcd, the cost is added to the bytes in
// use on this member now: concurrent requests may together exceed the quota, and the
// next one raises the alarm.
func (a *api) checkSpace(ctx context.Context, cost int64) error {
	if a.fits(cost) {
		return nil
	}
	alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE, MemberID: a.replica.Member()}
	if a.raised(alarm) {
		return machine.ErrNoSpace
	}
	if err := a.settleSpace(ctx); err != nil {
		return err
	}
	if a.fits(cost) {
		return nil
	}
	// The request is refused whether or not this succeeds; the next one tries
	// again.
	_, _ = a.propose(ctx, &pb.InternalRaftRequest{Alarm: alarm})
	return machine.ErrNoSpace
}

func (a *api) fits(cost int64) bool {
	if cost == 0 || a.limits.QuotaBytes < 0 {
		return true
	}
	used := a.store.Space().InUse()
	if a.growth != nil {
		cost -= a.growth.Excused()
	}
	return used+cost < a.limits.QuotaBytes
}

// settleSpace purges compacted history, so that only readable data counts as in use.
// An alarm stays until it is disarmed. So it must not be raised for the space that a
// member uses while it replays the log after a start, or for compacted history that
// is not deleted yet.
func (a *api) settleSpace(ctx context.Context) error {
	if err := a.awaitRead(ctx, false); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, a.limits.RequestTimeout)
	defer cancel()
	return timedOut(ctx, a.removeCompacted(ctx))
}

func (a *api) raised(alarm *pb.AlarmRequest) bool {
	return slices.ContainsFunc(a.store.Alarms(), func(raised *pb.AlarmMember) bool {
		return raised.GetAlarm() == alarm.GetAlarm() && raised.GetMemberID() == alarm.GetMemberID()
	})
}
