package etcdbinary

import (
	"os"
	"testing"

	"github.com/coreos/go-semver/semver"

	"muster/provision/hint"
)

func TestCheckUpgrade(t *testing.T) {
	for _, c := range []struct{ from, to, hint string }{
		{"3.5.9", "3.5.25", ""},
		{"3.5.25", "3.6.0", "upgrade in two steps: set server.binary to an etcd 3.5 from 3.5.26 on and run muster apply, then do the same with etcd 3.6.0"},
		{"3.5.26", "3.6.7", ""},
		{"3.5.27", "3.6.7", ""},
		{"3.4.30", "3.5.1", ""},
		{"3.4.30", "3.6.7", "upgrade one minor version at a time: install an etcd 3.5 first"},
		{"3.5.26", "3.7.0", "upgrade one minor version at a time: install an etcd 3.6 first"},
		{"3.6.11", "3.7.0", ""},
		{"3.6.8", "3.7.0", "upgrade in two steps: set server.binary to an etcd 3.6 from 3.6.11 on and run muster apply, then do the same with etcd 3.7.0"},
		{"3.6.1", "3.5.26", ""}, // etcd itself decides about downgrades
	} {
		err := CheckUpgrade(*semver.New(c.from), *semver.New(c.to))
		if (err == nil) != (c.hint == "") || hint.Of(err) != c.hint {
			t.Errorf("%s to %s: %v (%s)", c.from, c.to, err, hint.Of(err))
		}
	}
}

func TestOfAnotherProgram(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.ReadFile(self)
	if err != nil {
		t.Fatal(err)
	}
	for _, other := range [][]byte{program, nil, []byte("#!/bin/sh\n")} {
		if v := VersionOf(other); v != nil {
			t.Errorf("version %s", v)
		}
	}
}
