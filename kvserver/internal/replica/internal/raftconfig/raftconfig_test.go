package raftconfig

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

func TestPlaces(t *testing.T) {
	for _, want := range []Address{
		{PeerURLs: []string{"http://a:1"}},
		{Learner: true, PeerURLs: []string{"https://10.0.0.1:2380", "https://[::1]:2380"}},
	} {
		got, err := ParseAddress(want.Encode())
		if err != nil || got.Learner != want.Learner || !slices.Equal(got.PeerURLs, want.PeerURLs) {
			t.Errorf("%+v becomes %+v, %v", want, got, err)
		}
		member, at, err := ParseRoute(Route(ServerID(0xabc), want.Encode()))
		if err != nil || member != 0xabc || at.Encode() != want.Encode() {
			t.Errorf("the route to %+v leads to %x at %+v, %v", want, member, at, err)
		}
	}
	for _, bad := range []raft.ServerAddress{"", "127.0.0.1:2380", "voter", "king http://a:1"} {
		if got, err := ParseAddress(bad); err == nil {
			t.Errorf("%q is taken for %+v", bad, got)
		}
	}
}

func TestServerIDs(t *testing.T) {
	for _, member := range []uint64{1, 0xabcdef, 1<<64 - 1} {
		if got, err := MemberID(ServerID(member)); err != nil || got != member {
			t.Errorf("%x becomes %x, %v", member, got, err)
		}
	}
	if _, err := MemberID("m0"); err == nil {
		t.Error("m0 is taken for a member id")
	}
}
