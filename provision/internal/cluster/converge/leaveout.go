package converge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"muster/pki"
	"muster/provision/base/reading"
	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/preflight"
)

// Omissions are the hosts and the changes that a run goes on without.
type Omissions struct {
	*engine.Run
	pki      *pki.Store
	members  *membership.Cluster
	observer *Observer

	// UnsavedKeys is why the run has gone on without saving the keys of Kubernetes that its plan lists.
	UnsavedKeys error

	// leftOut are the hosts that the run goes on without, and postponed those that its plan cannot bring up to date.
	leftOut, postponed engine.Errors
	unfit              *preflight.Error // the problems for which hosts were left out
	unreadCallers      engine.Errors    // the machines with a kube-apiserver among them
}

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
func (s *Omissions) Incomplete() error {
	if all := slices.Concat(s.leftOut, s.postponed); len(all) > 0 {
		return &IncompleteError{all}
	}
	return nil
}

// mayLeaveOut reports whether the operation can go on without some more hosts.
func (s *Omissions) mayLeaveOut(names []string) bool {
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
func (s *Omissions) leaveOut(e *engine.Error) *engine.Host {
	h := s.Only(func(h *engine.Host) bool { return h.Name == e.Host })[0]
	s.LeaveOut(h, fmt.Sprintf("this host is left out: %v", e.Err))
	isHere := func(a *engine.Host) bool { return a.Controller() == h }
	if slices.ContainsFunc(s.APIServers, isHere) {
		s.APIServers, s.unreadCallers = slices.DeleteFunc(s.APIServers, isHere), append(s.unreadCallers, e)
	}
	s.leftOut, s.members.KeepOthers = append(s.leftOut, e), len(s.Replaces) == 0
	return h
}

// WithoutFailed leaves out the hosts that could not be connected or read, if they are a minority of
// an installed cluster. Otherwise it returns their errors.
func (s *Omissions) WithoutFailed(ctx context.Context, failed engine.Errors) error {
	names := hostsOf(failed)
	unread := s.Only(func(h *engine.Host) bool { return h.Facts.Kernel == "" && !slices.Contains(names, h.Name) })
	if errors.Is(failed, engine.ErrLocal) || s.On(unread, func(h *engine.Host) error { return ReadFactsWithoutBinaries(ctx, h) }) != nil ||
		!s.mayLeaveOut(names) {
		return failed
	}
	for _, e := range failed {
		if err := s.leaveOut(e).Disconnect(); err != nil {
			s.Log.Debug("close the connection", "host", e.Host, "error", err)
		}
	}
	return nil
}

// WithoutUnfit leaves out the hosts that fail some checks, if they are a minority of an installed
// cluster.
func (s *Omissions) WithoutUnfit(checks ...preflight.Check) error {
	found, err := preflight.Examiner{Run: s.Run, Store: s.pki}.Examine(s.Hosts, checks...)
	if err != nil {
		return err
	}
	s.checkFindings(found)
	var unfit engine.Errors
	for _, p := range found.Problems {
		if !slices.Contains(hostsOf(unfit), p.Host) {
			lost, _ := s.observer.Findings.Lost(p.Host)
			unfit = append(unfit, &engine.Error{Step: "preflight", Host: p.Host, Err: hint.Add(errors.New(p.Text), cmp.Or(lost.Remedy, p.Hint))})
		}
	}
	whole := slices.ContainsFunc(s.observer.Findings,
		func(f diagnosis.Finding) bool { return f.Blocks || f.Rebuilds || f.Code == diagnosis.Interrupted })
	if len(unfit) == 0 || whole || len(found.InternalAddresses) > 0 || !s.mayLeaveOut(hostsOf(unfit)) {
		return nil
	}
	for _, e := range unfit {
		s.leaveOut(e)
	}
	s.unfit = found
	return nil
}

// checkFindings finds a member that no new file and no restart can help, unless another check has.
func (s *Omissions) checkFindings(found *preflight.Error) {
	for _, f := range s.observer.Findings.Having(diagnosis.LeavesOut) {
		known := slices.ContainsFunc(found.Problems, func(p preflight.Problem) bool { return p.Host == f.Where })
		present := slices.Contains(engine.Names(s.Hosts), f.Where) && !slices.Contains(s.Replaces, f.Where)
		if present && !known && !s.observer.Readings.Of(f.Where).Member.OrZero().Led() {
			found.AddFinding(f)
		}
	}
}

// LookAtAPIServers is apiserver.LookAll that leaves out the machines which cannot be read, unless the
// cluster is new.
func (s *Omissions) LookAtAPIServers(ctx context.Context) error {
	err := apiserver.LookAll(s.Run)(ctx)
	var failed engine.Errors
	if !errors.As(err, &failed) || ctx.Err() != nil || errors.Is(err, engine.ErrLocal) || !s.mayLeaveOut(nil) {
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

func (s *Omissions) postpone(name string, cause error) {
	s.postponed = append(s.postponed, &engine.Error{Step: "plan", Host: name, Err: cause})
}
