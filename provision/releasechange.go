package provision

import (
	"fmt"

	"github.com/coreos/go-semver/semver"

	"muster/provision/hint"
)

// testedDistance is from how many minor versions before this release TestRollingUpgrade upgrades a
// cluster, and goes back.
const testedDistance = 10

// releaseChange is the replacement of the musterd of a member.
type releaseChange struct {
	From, To semver.Version
	// Muster is the release of the muster that makes the change.
	Muster semver.Version
	// Alone is set if the cluster has no other member.
	Alone bool
	// Rebuilds is set if all members start from a snapshot, so that releases are never mixed.
	Rebuilds bool
	// AllowDowngrade is the flag of that name.
	AllowDowngrade bool
}

// Downgrades reports whether the new musterd is the older one.
func (c releaseChange) Downgrades() bool { return c.To.LessThan(c.From) }

// Check returns why the change must not be made, or nil.
func (c releaseChange) Check() error {
	// A muster that is as new as the member has an older musterd only if the operator has chosen it.
	if c.Downgrades() && c.Muster.LessThan(c.From) && !c.AllowDowngrade {
		return hint.Add(fmt.Errorf("the member has musterd %s, and this muster (%s) would downgrade it to %s", c.From, c.Muster, c.To),
			fmt.Sprintf("use release %s or later; to go back on purpose, pass --allow-downgrade to apply, recover or restore", c.From))
	}
	distance, limit := c.To.Minor-c.From.Minor, int64(testedDistance)
	if max(c.From.Minor, c.To.Minor) > c.Muster.Minor { // a later release guarantees only its neighbours
		limit = 1
	}
	switch {
	case c.Rebuilds, c.Alone && !c.Downgrades(): // a release opens the data of every earlier one
		return nil
	case c.From.Major != c.To.Major:
		return hint.Add(c.unsupported(), "follow docs/upgrading.md of the newer release, and use its binaries")
	case distance > limit:
		return c.through(c.From.Minor + limit)
	case distance < -limit:
		return c.through(c.From.Minor - limit)
	}
	return nil
}

func (c releaseChange) unsupported() error {
	return fmt.Errorf("a change from musterd %s to %s in one step is not supported", c.From, c.To)
}

func (c releaseChange) through(minor int64) error {
	return hint.Add(c.unsupported(), fmt.Sprintf("apply the inventory with release %d.%d.0 first; docs/upgrading.md lists the releases", c.From.Major, minor))
}
