package collector

import (
	"slices"
	"testing"
)

func TestPeersThatKeepAnEtcdFromStarting(t *testing.T) {
	const (
		prefix  = "2027-01-08T10:00:00.1Z stderr F "
		peer    = `,"local-member-id":"a1","remote-peer-id":"0","remote-peer-endpoints":["https://192.0.2.`
		differs = prefix + `{"level":"warn","msg":"found different hash values from remote peer"` + peer + `3:2380"]}` + "\n"
		slow    = prefix + `{"level":"warn","msg":"cannot fetch hash from slow remote peer"` + peer + `2:2380"]}` + "\n"
		exits   = prefix + `{"level":"fatal","msg":"discovery failed","error":"a1 found data inconsistency with peers"}` + "\n"
	)
	for log, want := range map[string][]string{slow + differs + exits: {"https://192.0.2.3:2380"}, differs: nil} {
		if got := runOfContainer(log).differentPeers(); !slices.Equal(got, want) {
			t.Errorf("%q in\n%s", got, log)
		}
	}
}
