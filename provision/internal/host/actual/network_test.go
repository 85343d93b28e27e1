package actual

import (
	"fmt"
	"testing"
)

func TestSubnetsOfAHost(t *testing.T) {
	var n Network
	for _, line := range []string{
		"1: lo inet 127.0.0.1/8 scope host lo",
		"3: eth1 inet 10.241.0.11/24 brd 10.241.0.255 scope global eth1",
		"3: eth1 inet6 fd00:241::11/64 scope global nodad",
		"4: tun0 inet 10.8.0.2 peer 10.8.0.1/32 scope global tun0",
	} {
		n.add(line)
	}
	if got, want := fmt.Sprint(n.Subnets), "[10.241.0.11/24 fd00:241::11/64]"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
