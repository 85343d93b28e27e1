package converge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/coreos/go-semver/semver"

	"muster/kvserver/report"
	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/etcdbinary"
	"muster/provision/internal/step/install"
	"muster/provision/remote"
	"muster/templates"
)

// tryServers asks each program that the inventory names for its version, and tries it with the flags of its member.
// Hosts with the same program and the same settings share one trial.
func (s surveyor) tryServers(ctx context.Context) error {
	s.etcds = map[string]*semver.Version{}
	tried := map[string]*semver.Version{}
	for _, h := range s.Only(func(h *engine.Host) bool { return h.Server.Binary != "" || s.risksAll(h) }) {
		key := fmt.Sprint(h.Server.Binary, h.Facts.Architecture(), h.Server.Flags)
		if _, known := tried[key]; !known {
			version, err := s.tryServer(ctx, h)
			if errors.As(err, new(etcdbinary.Refusal)) {
				err = hint.Add(fmt.Errorf("%s: %s would not start: %w", h.Name, cmp.Or(h.Server.Binary, install.ServerProgram), err),
					"no member was changed; correct server.flags or server.binary in the inventory")
			}
			if err != nil {
				return engine.Local(err)
			}
			tried[key] = version
		}
		s.etcds[h.Name] = tried[key]
	}
	return nil
}

// risksAll reports flags that no musterd has run with, in an operation that stops all members and has no rollback.
func (s surveyor) risksAll(h *engine.Host) bool {
	untested := s.Readings.Of(h.Name).Settings.OrZero().Edited || h.Facts.MemberFile == ""
	return diagnosis.Verb(s.Operation).Rebuilds() && h.Facts.MemberRuns() && len(h.Server.Flags) > 0 && untested
}

// tryServer returns nil for musterd.
func (s surveyor) tryServer(ctx context.Context, h *engine.Host) (*semver.Version, error) {
	content, err := s.Programs.Find(ctx, install.ServerProgram, h.Server.Binary, h.Facts.Architecture())
	if err != nil || (report.ReleaseOfProgram(content.Content()) != "" && !s.risksAll(h)) {
		return nil, err
	}
	program := etcdbinary.Program{Host: h.Remote, Path: install.ProgramPath(h, install.ServerProgram)}
	if s.hasServer(h, content) {
		if !h.Unit().IsPod() {
			return s.try(ctx, h, program)
		}
		if pids := h.Facts.Unit.MainPIDs; len(pids) > 0 { // its process may end at any moment
			program.Path = fmt.Sprintf("/proc/%d/exe", pids[0])
			if version, err := s.try(ctx, h, program); err == nil {
				return version, nil
			}
		}
	}
	program, err = etcdbinary.Upload(ctx, h.Remote, cmp.Or(h.Facts.Restrictions.ToolDir, h.Want.Programs.Dir), content)
	if err != nil {
		return nil, err
	}
	version, err := s.try(ctx, h, program)
	return version, cmp.Or(err, program.Remove(ctx))
}

// try passes the flags that the member gets. Some depend on the version.
func (s surveyor) try(ctx context.Context, h *engine.Host, program etcdbinary.Program) (_ *semver.Version, err error) {
	parse := templates.ReadUnit
	if h.Unit().IsPod() {
		parse = templates.ReadPod
	}
	if h.Unit().IsPod() || h.Server.Binary != "" {
		if s.etcds[h.Name], err = program.Version(ctx, nil); err != nil {
			return nil, err
		}
		if err := s.updateWant([]*engine.Host{h}, s.unguarded()); err != nil {
			return nil, err
		}
	}
	command, _, err := parse(string(unitContent(h)))
	if err != nil {
		return nil, err
	}
	return program.Try(ctx, command[1:])
}

// hasServer reports whether a host has the server of the inventory, and can run it.
func (s surveyor) hasServer(h *engine.Host, content *remote.Payload) bool {
	if h.Unit().IsPod() {
		return strings.Contains(h.Facts.Files[h.Unit().Path].Text, s.images[h.Name]) && !h.Facts.RestartPending
	}
	installed := h.Facts.Files[install.ProgramPath(h, install.ServerProgram)]
	return installed.SHA256 == content.SHA256() && installed.Mode&0o100 != 0
}
