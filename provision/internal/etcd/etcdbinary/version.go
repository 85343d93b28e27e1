package etcdbinary

import (
	"bytes"
	"debug/buildinfo"
	"fmt"
	"strings"

	"github.com/coreos/go-semver/semver"

	"muster/provision/hint"
)

// module is part of every etcd server, and has its version.
const module = "go.etcd.io/etcd/api/v3"

// VersionOf returns the version of an etcd program, which the compiler has recorded in it. It
// returns nil for other programs, and for builds without that record.
func VersionOf(program []byte) *semver.Version {
	info, err := buildinfo.Read(bytes.NewReader(program))
	if err != nil || !strings.HasPrefix(info.Path, "go.etcd.io/etcd/") {
		return nil
	}
	for _, dep := range info.Deps {
		if dep.Path == module {
			v, _ := semver.NewVersion(strings.TrimPrefix(dep.Version, "v"))
			return v
		}
	}
	return nil
}

// safe35 is the first etcd 3.5 whose member list etcd 3.6 can take over. Older ones leave
// removed members and learners in the new storage as they once were, and etcd 3.6 reads
// only that: removed members return, and voters become learners.
var safe35 = semver.Version{Major: 3, Minor: 5, Patch: 26}

// safe36 is the first etcd 3.6 from which etcd's guide allows a rolling upgrade to 3.7.
var safe36 = semver.Version{Major: 3, Minor: 6, Patch: 11}

// CheckUpgrade returns why members with data of one version must not start with a newer
// one, or nil. Both versions are of etcd.
func CheckUpgrade(from, to semver.Version) error {
	next := semver.Version{Major: from.Major, Minor: from.Minor + 1}
	switch {
	case to.Major != from.Major || to.Minor > next.Minor:
		return hint.Add(fmt.Errorf("etcd %s cannot use the data of etcd %s", to, from),
			fmt.Sprintf("upgrade one minor version at a time: install an etcd %d.%d first", next.Major, next.Minor))
	case from.Minor == safe35.Minor && to.Minor > safe35.Minor && from.LessThan(safe35):
		return hint.Add(fmt.Errorf("after an upgrade from etcd %s to %s removed members can return, and voters can become learners", from, to),
			fmt.Sprintf("upgrade in two steps: set server.binary to an etcd 3.5 from %s on and run muster apply, then do the same with etcd %s", safe35, to))
	case from.Minor == safe36.Minor && to.Minor > safe36.Minor && from.LessThan(safe36):
		return hint.Add(fmt.Errorf("etcd does not support an upgrade from %s to %s", from, to),
			fmt.Sprintf("upgrade in two steps: set server.binary to an etcd 3.6 from %s on and run muster apply, then do the same with etcd %s", safe36, to))
	}
	return nil
}
