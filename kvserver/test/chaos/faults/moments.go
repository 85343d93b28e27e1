package faults

import (
	"context"
	"errors"

	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/liveness"
	"muster/kvserver/test/chaos/proxy"
)

// Names of fields by which the network recognizes raft's messages.
const (
	snapshotMarker      = "SnapshotVersion"
	voteMarker          = "LeadershipTransfer"
	configurationMarker = "Suffrage"
)

const (
	// SnapshotCount and CatchupEntries are so low that members which were down get a snapshot.
	SnapshotCount  = 500
	CatchupEntries = 100
	// snapshotStart is how many bytes the receiver needs to begin with a snapshot.
	snapshotStart = 17 << 10
)

// sender waits for the trap, and returns the member whose message it holds. If the message does not
// come, it notes that and returns usual.
func (t *trial) sender(ctx context.Context, trap *proxy.Trap, usual *cluster.Member, doing string) *cluster.Member {
	ctx, cancel := t.Live.Clock.WithTimeout(ctx, liveness.ServiceLimit)
	defer cancel()
	select {
	case line := <-trap.Sprung:
		for _, m := range t.Cluster.Members() {
			if m.Name == line.From {
				t.note(m, "was "+doing)
				return m
			}
		}
	case <-ctx.Done():
	}
	t.note(usual, "was not "+doing+" in time for the fault")
	return usual
}

// duringSnapshot stalls a snapshot, and then loses the sender, restarts the receiver, or does nothing.
func duringSnapshot(ctx context.Context, t *trial) error {
	receiver := t.follower()
	t.lose(ctx, receiver, killed)
	t.outrunLog(ctx)
	trap := t.Cluster.Network.Trap(snapshotMarker, snapshotStart)
	defer trap.Release()
	t.restart(receiver)
	sender := t.sender(ctx, trap, t.leader, "sending a snapshot")
	switch t.choose(6) {
	case 0, 1:
		defer t.lose(ctx, sender, frozen)()
	case 2:
		defer t.lose(ctx, sender, t.anyHarm())()
	case 3, 4:
		t.lose(ctx, receiver, []harm{terminated, killed}[t.choose(2)])
		t.restart(receiver)
	}
	t.check(ctx)
	return nil
}

// outrunLog waits until the leader has deleted the entries that follow its present ones.
func (t *trial) outrunLog(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	var first uint64
	_ = cluster.Until(ctx, func(context.Context) error { // sender notes a missing snapshot
		if first == 0 {
			status, err := t.Cluster.Status(t.leader)
			if err != nil {
				return err
			}
			first = status.GetRaftIndex()
		}
		// The message that the leader keeps sending has entries, too.
		index, err := t.leader.SnapshotIndex()
		if err == nil && index < first+2*CatchupEntries {
			return errors.New("too few entries")
		}
		return err
	})
}

// duringElection loses the candidate when it asks for votes. The old leader returns in its place.
func duringElection(ctx context.Context, t *trial) error {
	trap := t.Cluster.Network.Trap(voteMarker, 0)
	t.lose(ctx, t.leader, killed)
	defer t.lose(ctx, t.sender(ctx, trap, t.follower(), "asking for votes"), t.anyHarm())()
	trap.Release()
	t.restart(t.leader)
	t.check(ctx)
	return nil
}

// duringMembershipChange adds and removes a member, and loses the leader when it sends one of the changes.
func duringMembershipChange(ctx context.Context, t *trial) error {
	var added *cluster.Member
	changes := []func() error{
		func() (err error) { added, err = t.Cluster.Grow(ctx); return err },
		func() error { return t.Cluster.Shrink(ctx, added) },
	}
	hit := t.choose(len(changes))
	for i, change := range changes {
		var err error
		if i == hit {
			err = t.interrupt(ctx, change)
		} else {
			err = change()
		}
		if err == nil {
			_, err = t.Cluster.Healthy(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) interrupt(ctx context.Context, change func() error) error {
	trap := t.Cluster.Network.Trap(configurationMarker, 0)
	changed := make(chan error, 1)
	go func() { changed <- change() }()
	repair := t.lose(ctx, t.sender(ctx, trap, t.leader, "changing the members"), t.anyHarm())
	trap.Release()
	t.check(ctx)
	repair()
	return <-changed
}
