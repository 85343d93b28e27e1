package provision

import (
	"fmt"

	"github.com/coreos/go-semver/semver"

	"muster/provision/hint"
)

// lastToSkip is the minor version of the last release that replaces every earlier one in one step.
const lastToSkip = 10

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
	switch {
	case c.Rebuilds, c.Alone && !c.Downgrades(): // a release opens the data of every earlier one
		return nil
	case c.From.Major != c.To.Major:
		return hint.Add(c.unsupported(), "follow docs/upgrading.md of the newer release, and use its binaries")
	case c.To.Minor > c.From.Minor+1:
		return c.through(max(c.From.Minor+1, min(lastToSkip, c.To.Minor-1)))
	case c.To.Minor < c.From.Minor-1:
		return c.through(c.From.Minor - 1)
	}
	return nil
}

func (c releaseChange) unsupported() error {
	return fmt.Errorf("a change from musterd %s to %s in one step is not supported", c.From, c.To)
}

func (c releaseChange) through(minor int64) error {
	return hint.Add(c.unsupported(), fmt.Sprintf("apply the inventory with release %d.%d.0 first; docs/upgrading.md lists the releases", c.From.Major, minor))
}
