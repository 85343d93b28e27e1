package shared

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/coreos/go-semver/semver"

	"muster/kvserver/report"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/install"
	"muster/provision/remote"
)

// CheckReleases refuses a change of musterd that is not supported, or is a downgrade by accident.
// It accepts a program or a member whose release is unknown. It returns the releases that are replaced, by host.
func CheckReleases(ctx context.Context, s *converge.State, o Guards) (map[string]string, error) {
	installed := map[string]string{}
	releases := map[*remote.Payload]string{}
	for _, h := range s.Only(func(h *engine.Host) bool { return WasInstalled(h) && !h.Role.New() }) {
		program, err := s.Programs.Find(ctx, install.ServerProgram, h.Server.Binary, h.Facts.Architecture())
		if err != nil {
			return nil, engine.Local(err)
		}
		if h.Facts.Files[install.ProgramPath(h, install.ServerProgram)].SHA256 == program.SHA256() {
			continue
		}
		if _, read := releases[program]; !read {
			releases[program] = report.ReleaseOfProgram(program.Content())
		}
		to, _ := semver.NewVersion(releases[program])
		if to == nil {
			continue
		}
		from, _ := semver.NewVersion(installedRelease(ctx, h))
		if from == nil {
			continue
		}
		installed[h.Name] = from.String()
		change := releaseChange{
			From: *from, To: *to, Muster: *semver.New(report.Release()),
			Alone: len(s.Cluster.Hosts) == 1 && len(s.Observer.Roster.Members) <= 1, AllowDowngrade: o.AllowDowngrade,
			Rebuilds: diagnosis.Verb(s.Operation).Rebuilds(),
		}
		if err := change.Check(); err != nil {
			return nil, hint.Add(fmt.Errorf("%s: %w", h.Name, err), hint.Of(err))
		}
		if change.Downgrades() {
			s.Report(engine.Warning, "preflight", h.Name, fmt.Sprintf("this is a downgrade from musterd %s to %s", from, to))
		}
	}
	return installed, checkJoiningReleases(ctx, s, o)
}

// checkJoiningReleases refuses a musterd for a new host that could not replace that of a running member either.
func checkJoiningReleases(ctx context.Context, s *converge.State, o Guards) error {
	joining := s.Only(func(h *engine.Host) bool { return h.Role.New() })
	running := sync.OnceValue(func() []collector.Server { return s.Observer.RunningServers(ctx) })
	for _, h := range joining {
		program, err := s.Programs.Find(ctx, install.ServerProgram, h.Server.Binary, h.Facts.Architecture())
		if err != nil {
			return engine.Local(err)
		}
		to, _ := semver.NewVersion(report.ReleaseOfProgram(program.Content()))
		if to == nil {
			continue
		}
		for _, r := range running() {
			from, _ := semver.NewVersion(r.Release)
			if from == nil {
				continue
			}
			change := releaseChange{From: *from, To: *to, Muster: *semver.New(report.Release()), AllowDowngrade: o.AllowDowngrade}
			if err := change.Check(); err != nil {
				return hint.Add(fmt.Errorf("%s cannot join %s: %w", h.Name, r.Name, err),
					"keep the present server for the new hosts, or change it on the present hosts first: "+hint.Of(err))
			}
		}
	}
	return nil
}

// installedRelease asks the member, or else its program. For a stopped pod and for data without a
// program, it takes the release of the muster that has verified the host last.
func installedRelease(ctx context.Context, h *engine.Host) string {
	if running := collector.ReadMetrics(ctx, collector.TargetHost(h)).OrZero().Release; running != "" {
		return running
	}
	if !h.Unit().IsPod() {
		if result, err := h.Remote.Run(ctx, converge.AskVersion(h)); err == nil {
			_, rest, _ := strings.Cut(result.Stdout, "musterd Version: ")
			version, _, _ := strings.Cut(rest, "\n")
			return version
		}
	}
	return h.Facts.Record.Release
}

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
	return hint.Add(c.unsupported(),
		fmt.Sprintf("apply the inventory with release %d.%d.0 first; CHANGELOG.md lists the releases", c.From.Major, minor))
}

// ForeseeOtherServer keeps an old checkout from changing the server of hosts with data, in passing.
func ForeseeOtherServer(ctx context.Context, s *converge.State) error {
	if err := s.Migration.FindServerChange(ctx); err != nil {
		return err
	}
	return s.Migration.ForeseeServerChange()
}
