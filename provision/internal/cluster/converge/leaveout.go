package converge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"muster/provision/base/reading"
	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/preflight"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// IncompleteError ends an operation that has done its work on a part of the hosts only.
type IncompleteError struct {
	// LeftOut says, by host, what was left out and why.
	LeftOut engine.Errors
}

func (e *IncompleteError) Error() string {
	var texts []string
	for _, one := range e.LeftOut {
		texts = append(texts, fmt.Sprintf("%s (%v)", one.Host, one.Err))
	}
	return "left out " + strings.Join(texts, ", and ")
}

// Unwrap gives errors.Is and errors.As the causes.
func (e *IncompleteError) Unwrap() error { return e.LeftOut }

// Is lets the record of the operation tell this error from a failure.
func (*IncompleteError) Is(target error) bool { return target == engine.ErrIncomplete }

// Hint says what to do about it.
func (e *IncompleteError) Hint() string {
	first := e.LeftOut[0]
	return fmt.Sprintf("%s: %s; the next muster apply catches up", first.Host, cmp.Or(hint.Of(first.Err), "correct the cause"))
}

// Incomplete returns an *IncompleteError if the operation has left something out.
func (s *State) Incomplete() error {
	if all := slices.Concat(s.leftOut, s.postponed); len(all) > 0 {
		return &IncompleteError{all}
	}
	return nil
}

// mayLeaveOut reports whether the operation can go on without some more hosts.
func (s surveyor) mayLeaveOut(names []string) bool {
	var seen diagnosis.Evidence
	for _, h := range slices.Concat(s.Hosts, s.Absent) {
		// Until its IDs are recorded, a restored cluster is known by its snapshot.
		facts := diagnosis.Facts{ClusterID: cmp.Or(h.Facts.Record.ClusterID, h.Facts.Record.Snapshot)}
		seen.Hosts = append(seen.Hosts, diagnosis.Host{Name: h.Name, Facts: reading.Value(facts)})
	}
	names = slices.Concat(names, engine.Names(s.Absent))
	named := slices.ContainsFunc(names, func(name string) bool { return slices.Contains(s.Replaces, name) })
	return !named && diagnosis.Allow(diagnosis.Operation{Action: diagnosis.LeaveOut, Names: names}, seen) == nil
}

func hostsOf(failed engine.Errors) (names []string) {
	for _, e := range failed {
		names = append(names, e.Host)
	}
	return names
}

// leaveOut goes on without a host. Only a replacement still changes the member list then.
func (s surveyor) leaveOut(e *engine.Error) *engine.Host {
	h := s.Only(func(h *engine.Host) bool { return h.Name == e.Host })[0]
	s.LeaveOut(h, fmt.Sprintf("this host is left out: %v", e.Err))
	isHere := func(a *engine.Host) bool { return a.Controller() == h }
	if slices.ContainsFunc(s.APIServers, isHere) {
		s.APIServers, s.unreadCallers = slices.DeleteFunc(s.APIServers, isHere), append(s.unreadCallers, e)
	}
	s.leftOut, s.Members.KeepOthers = append(s.leftOut, e), len(s.Replaces) == 0
	return h
}

// WithoutFailed leaves out the hosts that could not be connected or read, if they are a minority of
// an installed cluster. Otherwise it returns their errors.
func (s *State) WithoutFailed(ctx context.Context, failed engine.Errors) error {
	names := hostsOf(failed)
	unread := s.Only(func(h *engine.Host) bool { return h.Facts.Kernel == "" && !slices.Contains(names, h.Name) })
	if errors.Is(failed, engine.ErrLocal) || s.On(unread, func(h *engine.Host) error { return ReadFactsWithoutBinaries(ctx, h) }) != nil ||
		!s.surveyor().mayLeaveOut(names) {
		return failed
	}
	for _, e := range failed {
		if err := s.surveyor().leaveOut(e).Disconnect(); err != nil {
			s.Log.Debug("close the connection", "host", e.Host, "error", err)
		}
	}
	return nil
}

// WithoutUnfit leaves out the hosts that fail some checks, if they are a minority of an installed
// cluster.
func (s *State) WithoutUnfit(checks ...preflight.Check) error {
	found, err := s.surveyor().examiner().Examine(s.Hosts, checks...)
	if err != nil {
		return err
	}
	s.surveyor().checkFindings(found)
	var unfit engine.Errors
	for _, p := range found.Problems {
		if !slices.Contains(hostsOf(unfit), p.Host) {
			lost, _ := s.Findings.Lost(p.Host)
			unfit = append(unfit, &engine.Error{Step: "preflight", Host: p.Host, Err: hint.Add(errors.New(p.Text), cmp.Or(lost.Remedy, p.Hint))})
		}
	}
	whole := slices.ContainsFunc(s.Findings, func(f diagnosis.Finding) bool { return f.Blocks || f.Rebuilds || f.Code == diagnosis.Interrupted })
	if len(unfit) == 0 || whole || len(found.InternalAddresses) > 0 || !s.surveyor().mayLeaveOut(hostsOf(unfit)) {
		return nil
	}
	for _, e := range unfit {
		s.surveyor().leaveOut(e)
	}
	s.unfit = found
	return nil
}

// checkFindings finds a member that no new file and no restart can help, unless another check has.
func (s surveyor) checkFindings(found *preflight.Error) {
	for _, f := range s.Findings.Having(diagnosis.LeavesOut) {
		known := slices.ContainsFunc(found.Problems, func(p preflight.Problem) bool { return p.Host == f.Where })
		present := slices.Contains(engine.Names(s.Hosts), f.Where) && !slices.Contains(s.Replaces, f.Where)
		if present && !known && !s.Readings.Of(f.Where).Member.OrZero().Led() {
			found.AddFinding(f)
		}
	}
}

// SurveyFit is Survey that leaves out a minority of unfit hosts. While a host is left out, no new
// member joins: it would raise the quorum.
func (s *State) SurveyFit(ctx context.Context) error {
	if err := s.Survey(ctx); err != nil {
		return err
	}
	before := len(s.Hosts)
	// A problem with the certificates concerns all hosts, and has its own command.
	if _, all := s.Findings.Having(diagnosis.StopsSigning).First(); !all {
		err := s.WithoutUnfit(
			preflight.Privilege, preflight.Machine, preflight.Name, preflight.Pod, preflight.Space, preflight.Clock,
			preflight.AsRoot(preflight.Ports(nil), preflight.OwnData, s.surveyor().checkPlacement),
		)
		if err != nil {
			return err
		}
	}
	for _, h := range s.Only(func(h *engine.Host) bool { return h.Role == engine.Joins && s.Members.KeepOthers }) {
		s.surveyor().leaveOut(&engine.Error{Step: "plan", Host: h.Name, Err: errors.New("no member is added while a host is left out")})
	}
	if len(s.Hosts) == before {
		return nil
	}
	return s.Survey(ctx)
}

// LookAtAPIServers is apiserver.LookAll that leaves out the machines which cannot be read, unless the
// cluster is new.
func (s *State) LookAtAPIServers(ctx context.Context) error {
	err := apiserver.LookAll(s.Run)(ctx)
	var failed engine.Errors
	if !errors.As(err, &failed) || ctx.Err() != nil || errors.Is(err, engine.ErrLocal) || !s.surveyor().mayLeaveOut(nil) {
		return err
	}
	for _, e := range failed {
		at := slices.IndexFunc(s.APIServers, func(a *engine.Host) bool { return a.Name == e.Host })
		s.APIServers[at].Warn(fmt.Sprintf("this kube-apiserver is left out: %v", errors.Join(e.Err, s.APIServers[at].Disconnect())))
		s.APIServers = slices.Delete(s.APIServers, at, at+1)
	}
	s.leftOut, s.unreadCallers = append(s.leftOut, failed...), append(s.unreadCallers, failed...)
	return nil
}

func (s planner) postpone(name string, cause error) {
	s.postponed = append(s.postponed, &engine.Error{Step: "plan", Host: name, Err: cause})
}

// postponeRestart drops the changes of a member that the quorum needs while another host is left out.
func (s planner) postponeRestart(h *engine.Host) {
	if len(s.Absent) == 0 || h.Role != engine.Rolls && !s.moves(h) {
		return
	}
	// A member that this run starts is back before the first restart.
	members := slices.Clone(s.Roster.Members)
	for i, l := range members {
		members[i].Alive = l.Alive || len(s.Only(func(other *engine.Host) bool { return s.Roster.ID(other) == l.ID && !other.Facts.MemberRuns() })) > 0
	}
	if err := members.MayStop(s.Roster.ID(h), "the restart for its changes"); err != nil {
		s.postpone(h.Name, err)
		h.Role = engine.Stays
		h.Planned = slices.DeleteFunc(h.Planned, func(c plan.Change) bool { return !kube.IsDelivery(c) || c.Name == desired.KubernetesCA })
		h.MarkRestartDue(false)
	}
}

// planOmissions returns a note for each host and each member that the plan leaves as it is.
func (s planner) planOmissions() (notes []plan.Change) {
	for _, l := range s.Roster.Members {
		listed := slices.ContainsFunc(s.Cluster.Hosts, func(h inventory.Host) bool { return h.Name == l.Name })
		if s.Members.KeepOthers && !listed && l.Name != "" {
			s.postpone(l.Name, errors.New("the inventory lacks this member, and no member is removed while a host is left out"))
		}
	}
	note := func(name, text string) {
		notes = append(notes, plan.Change{Action: plan.Note, Kind: plan.Member, Name: name, Details: []string{text}})
	}
	for _, e := range s.leftOut { // without the error, which would give each plan another fingerprint
		note(e.Host, "left out; a later apply makes its changes")
	}
	for _, e := range s.postponed {
		note(e.Host, "postponed: "+e.Err.Error())
	}
	for _, f := range s.Findings.Having(diagnosis.Overrides) {
		settings := s.Readings.Of(f.Where).Settings.OrZero()
		restarts := len(s.Only(func(h *engine.Host) bool { return h.Name == f.Where && planning.Restarts(h.Planned) })) > 0
		copied := f.Code == diagnosis.SecondManifest
		switch defeats := settings.Defeats || copied && (s.Readings.Of(f.Where).Environment.OrZero().OtherPod || restarts); {
		case !defeats && !copied:
		case !defeats || len(s.Replaces) > 0:
			s.Report(engine.Warning, "plan", f.Where, f.What+"; "+f.Remedy)
		default:
			s.postpone(f.Where, hint.Add(errors.New(f.What), f.Remedy))
		}
	}
	return notes
}
