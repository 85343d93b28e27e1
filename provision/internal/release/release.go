// Package release decides which release of musterd may replace another one.
package release

import (
	"fmt"

	"github.com/coreos/go-semver/semver"

	"muster/provision/hint"
)

// maxDistance is by how many minor versions the members of a cluster may differ. make chaos mixes
// this release with as many earlier ones.
const maxDistance = 2

// Change is the replacement of the musterd of a member.
type Change struct {
	From, To semver.Version
	// Muster is the release of the muster that makes the change.
	Muster semver.Version
	// Alone is set if the cluster has no other member.
	Alone bool
	// AllowDowngrade is the flag of that name.
	AllowDowngrade bool
}

// Downgrades reports whether the new musterd is the older one.
func (c Change) Downgrades() bool { return c.To.LessThan(c.From) }

// Check returns why the change must not be made, or nil.
func (c Change) Check() error {
	// A muster that is as new as the member has an older musterd only if the operator has chosen it.
	if c.Downgrades() && c.Muster.LessThan(c.From) && !c.AllowDowngrade {
		return hint.Add(fmt.Errorf("the member has musterd %s, and this muster (%s) would downgrade it to %s", c.From, c.Muster, c.To),
			fmt.Sprintf("use release %s or later; to go back on purpose, pass --allow-downgrade to apply", c.From))
	}
	distance := c.To.Minor - c.From.Minor
	switch {
	case c.Alone && !c.Downgrades(): // a release opens the data of every earlier one
		return nil
	case c.From.Major != c.To.Major:
		return hint.Add(c.unsupported(), "follow docs/upgrading.md of the newer release, and use its programs")
	case distance > maxDistance:
		return c.through(c.From.Minor + maxDistance)
	case distance < -maxDistance:
		return c.through(c.From.Minor - 1)
	}
	return nil
}

func (c Change) unsupported() error {
	return fmt.Errorf("a change from musterd %s to %s in one step is not supported", c.From, c.To)
}

func (c Change) through(minor int64) error {
	return hint.Add(c.unsupported(), fmt.Sprintf("apply the inventory with release %d.%d.0 first; docs/upgrading.md lists the releases", c.From.Major, minor))
}
