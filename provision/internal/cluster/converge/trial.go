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
	"muster/provision/internal/step/preflight"
	"muster/provision/remote"
	"muster/templates"
)

// Servers finds the server of each host, and checks that it can run there with its flags and its data.
type Servers struct {
	*engine.Run
	programs install.Programs
	desired  *Desired
	observer *Observer
}

// tryServers asks each program that the inventory names for its version, and tries it with the flags of its member.
// Hosts with the same program and the same settings share one trial.
func (s *Servers) tryServers(ctx context.Context) error {
	s.desired.etcds = map[string]*semver.Version{}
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
		s.desired.etcds[h.Name] = tried[key]
	}
	return nil
}

// risksAll reports flags that no musterd has run with, in an operation that stops all members and has no rollback.
func (s *Servers) risksAll(h *engine.Host) bool {
	untested := s.observer.Readings.Of(h.Name).Settings.OrZero().Edited || h.Facts.MemberFile == ""
	return diagnosis.Verb(s.Operation).Rebuilds() && h.Facts.MemberRuns() && len(h.Server.Flags) > 0 && untested
}

// tryServer returns nil for musterd.
func (s *Servers) tryServer(ctx context.Context, h *engine.Host) (*semver.Version, error) {
	content, err := s.programs.Find(ctx, install.ServerProgram, h.Server.Binary, h.Facts.Architecture())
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
func (s *Servers) try(ctx context.Context, h *engine.Host, program etcdbinary.Program) (_ *semver.Version, err error) {
	parse := templates.ReadUnit
	if h.Unit().IsPod() {
		parse = templates.ReadPod
	}
	if h.Unit().IsPod() || h.Server.Binary != "" {
		if s.desired.etcds[h.Name], err = program.Version(ctx, nil); err != nil {
			return nil, err
		}
		if err := s.desired.update([]*engine.Host{h}); err != nil {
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
func (s *Servers) hasServer(h *engine.Host, content *remote.Payload) bool {
	if h.Unit().IsPod() {
		return strings.Contains(h.Facts.Files[h.Unit().Path].Text, s.desired.images[h.Name]) && !h.Facts.RestartPending
	}
	installed := h.Facts.Files[install.ProgramPath(h, install.ServerProgram)]
	return installed.SHA256 == content.SHA256() && installed.Mode&0o100 != 0
}

// ExaminePrograms loads the programs of the hosts, and returns what keeps them from running there.
func (s *Servers) ExaminePrograms(ctx context.Context, hosts []*engine.Host) (*preflight.Error, error) {
	found := &preflight.Error{}
	for _, h := range hosts {
		for _, b := range h.Want.Binaries {
			content, err := s.programs.For(ctx, h, b)
			if err != nil {
				return nil, engine.Local(err)
			}
			preflight.Program(found, h, b, content)
		}
	}
	return found, nil
}

// FindPrograms loads every program that a host may need, and refuses hosts that cannot run them with their flags.
func (s *Servers) FindPrograms(ctx context.Context) error {
	found, err := s.ExaminePrograms(ctx, s.Hosts)
	if err != nil {
		return err
	}
	if err := found.OrNil(); err != nil {
		return err
	}
	if err := s.checkTokenSupport(ctx); err != nil {
		return err
	}
	s.desired.images = map[string]string{}
	for _, h := range s.Hosts {
		if !h.Unit().IsPod() {
			continue
		}
		name, _, err := s.programs.Image(ctx, h.Server.Binary, h.Facts.Architecture())
		if err != nil {
			return engine.Local(err)
		}
		s.desired.images[h.Name] = name
	}
	if err := s.tryServers(ctx); err != nil {
		return err
	}
	if err := s.checkTLSFlags(); err != nil {
		return err
	}
	if err := unlessHookOpens(s.Run, s.checkRevocationLists(ctx)); err != nil || len(s.desired.images) == 0 {
		return err
	}
	return s.desired.Update()
}
