package pki

import (
	"slices"
	"testing"
	"time"
)

func TestOnlyNamesThatTheCAHasSignedForTheHostAreFormerOnes(t *testing.T) {
	at := func(address string) Spec {
		return Spec{Algorithm: ECDSAP256, CALifetime: 100 * time.Hour, LeafLifetime: 10 * time.Hour, Hosts: []Host{{Name: "a", SANs: []string{address}}, {Name: "b"}}}
	}
	ours, _, err := Open(t.TempDir(), Keys{}).Ensure(t.Context(), at("192.0.2.1"))
	if err != nil {
		t.Fatal(err)
	}
	foreign, _, err := Open(t.TempDir(), Keys{}).Ensure(t.Context(), at("192.0.2.1"))
	if err != nil {
		t.Fatal(err)
	}
	if names, ok := ours.FormerNames(at("192.0.2.2"), "a", ours.Hosts["a"].Peer.Cert); !ok || !slices.Equal(names, []string{"192.0.2.1"}) {
		t.Errorf("the former names are %q, %v", names, ok)
	}
	for name, installed := range map[string][]byte{"another CA": foreign.Hosts["a"].Peer.Cert, "another host": ours.Hosts["b"].Peer.Cert, "no certificate": []byte("text")} {
		if names, ok := ours.FormerNames(at("192.0.2.2"), "a", installed); ok || len(names) > 0 {
			t.Errorf("%s: the former names are %q, %v", name, names, ok)
		}
	}
}
