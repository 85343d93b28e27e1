package faults

import (
	"context"
	"slices"
	"time"

	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/liveness"
)

// Newcomers are the lasting faults in which the quorum needs a new member.
func Newcomers() []Kind {
	return []Kind{
		{Name: "after member add", Weight: 1, Takes: 2 * time.Second, run: lasting(liveness.LongTTL, afterMemberAdd), Alone: true},
		{Name: "missed promotion", Weight: 1, Takes: 3 * time.Second, run: lasting(liveness.LongTTL, missedPromotion), Alone: true},
	}
}

// loseMinority kills as many members as the cluster can do without, but not the spared ones.
func (t *trial) loseMinority(ctx context.Context, spared ...*cluster.Member) {
	members := t.Cluster.Members()
	minority := (len(members) - 1) / 2
	for _, m := range slices.DeleteFunc(members, func(m *cluster.Member) bool { return slices.Contains(spared, m) })[:minority] {
		t.lose(ctx, m, killed)
	}
}

// afterMemberAdd needs the vote of a member that has been added, and starts only when the quorum is lost.
func afterMemberAdd(ctx context.Context, t *trial) error {
	defer t.all((*cluster.Member).Start)
	m := t.follower()
	t.lose(ctx, m, killed)
	if err := t.Cluster.AddAgain(ctx, m); err != nil {
		return err
	}
	t.note(m, "replaced")
	if _, err := t.Cluster.HealthyWithout(ctx, m); err != nil {
		return err
	}
	t.loseMinority(ctx, m)
	t.restart(m)
	t.check(ctx)
	return nil
}

// missedPromotion needs the vote of a member that was down while another one became a voter.
func missedPromotion(ctx context.Context, t *trial) error {
	defer t.all((*cluster.Member).Start)
	added, err := t.Cluster.Add(ctx)
	if err != nil {
		return err
	}
	behind := t.follower()
	t.lose(ctx, behind, killed)
	t.note(added, "added")
	t.restart(added)
	// Only a voter can lead.
	if err := cluster.Until(ctx, func(ctx context.Context) error {
		leader, _ := t.leaderAndOthers(0)
		return t.Cluster.MoveLeader(ctx, leader, added)
	}); err != nil {
		return err
	}
	t.exclude(t.leader)
	t.note(t.leader, "removed")
	if err := t.Cluster.Shrink(ctx, t.leader); err != nil {
		return err
	}
	t.loseMinority(ctx, added, behind)
	t.lose(ctx, added, killed)
	t.restart(added)
	t.restart(behind)
	t.check(ctx)
	return nil
}
