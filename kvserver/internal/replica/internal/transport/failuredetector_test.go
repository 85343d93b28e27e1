package transport

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestFailureDetector(t *testing.T) {
	const leader, other, timeout = 1, 2, time.Hour
	heartbeat := func(d *FailureDetector) { d.observe(&raft.AppendEntriesRequest{Term: 7}, 7) }
	for name, test := range map[string]struct {
		happens func(*FailureDetector)
		follows uint64
		leads   bool
	}{
		"nothing yet":                      {func(*FailureDetector) {}, 0, false},
		"a heartbeat":                      {heartbeat, leader, true},
		"a snapshot":                       {func(d *FailureDetector) { d.observe(&raft.InstallSnapshotRequest{Term: 8}, 7) }, leader, true},
		"a heartbeat of an older term":     {func(d *FailureDetector) { d.observe(&raft.AppendEntriesRequest{Term: 6}, 7) }, leader, false},
		"raft has given the leader up":     {heartbeat, 0, false},
		"its process is gone":              {func(d *FailureDetector) { heartbeat(d); d.MarkFailed(leader, time.Now()) }, leader, false},
		"another one's process is gone":    {func(d *FailureDetector) { heartbeat(d); d.MarkFailed(other, time.Now()) }, leader, true},
		"it was heard since":               {func(d *FailureDetector) { at := time.Now(); heartbeat(d); d.MarkFailed(leader, at) }, leader, true},
		"it is heard again":                {func(d *FailureDetector) { d.MarkFailed(leader, time.Now()); heartbeat(d) }, leader, true},
		"somebody asks for a vote":         {func(d *FailureDetector) { d.observe(&raft.RequestVoteRequest{Term: 8}, 7) }, 0, true},
		"this member starts one":           {func(d *FailureDetector) { d.ElectionStarted() }, 0, true},
		"an election is over":              {func(d *FailureDetector) { d.ElectionStarted(); heartbeat(d); d.MarkFailed(leader, time.Now()) }, leader, false},
		"somebody asks whether he may ask": {func(d *FailureDetector) { d.observe(&raft.RequestPreVoteRequest{Term: 8}, 7) }, 0, false},
	} {
		d := NewFailureDetector()
		test.happens(d)
		if got := d.HasLeader(test.follows, timeout); got != test.leads {
			t.Errorf("%s: somebody leads: %v", name, got)
		}
	}
	d := NewFailureDetector()
	heartbeat(d)
	if d.ConnectionsClosed(other); d.Suspects(leader) {
		t.Error("a leader is suspected for another member's connection")
	}
	if d.ConnectionsClosed(leader); !d.Suspects(leader) {
		t.Error("a leader that ends a connection is not suspected")
	}
	if heartbeat(d); d.Suspects(leader) {
		t.Error("a leader that is heard is suspected")
	}
}

// Time in which a member itself did not run does not count as silence of the leader.
func TestOwnPausesAreIgnored(t *testing.T) {
	const leader, timeout = 1, time.Minute
	d := NewFailureDetector()
	d.lastMessage = time.Now().Add(-2 * timeout)
	if d.HasLeader(leader, timeout) || d.UntilTimeout(leader, timeout) > 0 {
		t.Error("a silent leader leads")
	}
	d.IgnorePause(timeout + timeout/2)
	if left := d.UntilTimeout(leader, timeout); !d.HasLeader(leader, timeout) || left <= 0 || left > timeout/2 {
		t.Errorf("after a pause of one's own: %v left", left)
	}
	if d.IgnorePause(time.Hour); d.lastMessage.After(time.Now()) {
		t.Error("the last message is in the future")
	}
}
