package inspect

import (
	"strings"
	"testing"

	"muster/provision"
)

func TestStatusNamesARelayingMember(t *testing.T) {
	var text strings.Builder
	printRelays(&text, []provision.MemberStatus{{Name: "a", ID: "1"}, {Name: "b", ID: "2", RelaysTo: "1"}})
	if want := "b is slow, and relays the requests of its clients to a\n"; text.String() != want {
		t.Errorf("status prints %q", text.String())
	}
}
