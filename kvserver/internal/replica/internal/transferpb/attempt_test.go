package transferpb

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestRaftTakesAContinuationOnlyIfItWasAccepted(t *testing.T) {
	whole := raft.InstallSnapshotRequest{SnapshotVersion: raft.SnapshotVersionMax, Size: 10}
	for name, test := range map[string]struct {
		attempt           *Attempt
		unaware, accepted bool // whether raft takes the request
	}{
		"the first attempt": {&Attempt{Id: "a"}, true, true},
		"a leader of 0.11":  {nil, true, true},
		"a continuation":    {&Attempt{Id: "a", Offset: 4}, false, true},
		"one without an ID": {&Attempt{Offset: 4}, false, false},
		"one without data":  {&Attempt{Id: "a", Offset: 10}, false, false},
	} {
		request, err := test.attempt.Request(whole)
		if err != nil {
			t.Fatal(err)
		}
		if taken := request.SnapshotVersion <= raft.SnapshotVersionMax; taken != test.unaware {
			t.Errorf("%s: a member of 0.11.0 takes it: %t", name, taken)
		}
		offset := Accept(request).GetOffset()
		if taken := request.SnapshotVersion <= raft.SnapshotVersionMax; taken != test.accepted {
			t.Errorf("%s: raft takes it: %t", name, taken)
		}
		if test.accepted && offset+request.Size != whole.Size {
			t.Errorf("%s: %d bytes begin at offset %d", name, request.Size, offset)
		}
	}
}
