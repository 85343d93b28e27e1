package provision

import (
	"context"
	"slices"
	"strings"
	"time"

	"muster/pki"
	"muster/provision/base/clock"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
)

// StatusStep is the step of the warnings in which a renewal repeats the findings of status that do not concern its own work.
const StatusStep = "status"

// mostLooks has one more than two, for a finding that the second look has seen first. Otherwise a member
// that is caught in another stage of its crash each time would never be reported.
const mostLooks = 3

// dailyJob tells a job what status reports.
type dailyJob struct {
	cluster *inventory.Cluster
	o       Options
	begun   time.Time

	// status and seen are the latest look, and earlier has the findings of those before it.
	status  *Status
	seen    *collector.Result
	earlier diagnosis.Findings
	looks   int
	// lookedAt is the begin of the latest look.
	lookedAt time.Time
}

func (l *dailyJob) look(ctx context.Context, s *converge.State, unreachable []error, hasFacts bool) error {
	l.lookedAt = time.Now()
	status, seen, err := examine(ctx, s, l.o, unreachable, hasFacts)
	if err != nil {
		return err
	}
	l.earlier = append(l.earlier, l.findings()...)
	l.status, l.seen = status, seen
	l.looks++
	return nil
}

// lookAgain makes new connections, because a host may have rebooted.
func (l *dailyJob) lookAgain(ctx context.Context) error {
	o := l.o
	o.Reporter = nobody{}
	s, err := begin("status", l.cluster, o)
	if err != nil {
		return err
	}
	defer finish(s, o)
	return l.look(ctx, s, reach(ctx, s.Run), false)
}

// findings leaves the exports to reportDirectory.
func (l *dailyJob) findings() diagnosis.Findings {
	if l.seen == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(l.seen.Findings), func(f diagnosis.Finding) bool {
		return f.Code == diagnosis.CopyOutdated || f.Warning && l.cluster.Ignores(string(f.Code))
	})
}

func (l *dailyJob) isNew(f diagnosis.Finding) bool {
	_, known := l.earlier.With(f.Code).About(f.Where)
	return !known
}

// confirm looks again until each finding was seen twice. Looks begin as far apart as members get to become ready.
func (l *dailyJob) confirm(ctx context.Context) error {
	for l.looks < mostLooks && slices.ContainsFunc(l.findings(), l.isNew) {
		if err := clock.Pause(ctx, l.o.readyTimeout(l.cluster)-time.Since(l.lookedAt)); err != nil {
			return err
		}
		if err := l.lookAgain(ctx); err != nil {
			return err
		}
	}
	return nil
}

// lasting returns the findings of a single look, or those that several looks have confirmed.
func (l *dailyJob) lasting() diagnosis.Findings {
	if l.looks == 1 {
		return l.findings()
	}
	return slices.DeleteFunc(l.findings(), l.isNew)
}

// lacksMember reports whether a renewal could not be verified, or would leave out a machine.
func (l *dailyJob) lacksMember() bool {
	unhealthy := slices.ContainsFunc(l.status.Members, func(m MemberStatus) bool { return !m.Healthy })
	unread := l.seen.MayMissAPIServers()
	return (unhealthy || unread) && len(l.lasting()) > 0
}

func (l *dailyJob) warn(step, where, text string, isProblem bool) {
	if where == diagnosis.Cluster {
		where = ""
	}
	l.o.Reporter.Report(engine.Event{Time: time.Now(), Kind: engine.Warning, Step: step, Host: where, Text: text, Problem: isProblem})
}

func (l *dailyJob) report(found diagnosis.Findings) {
	for _, f := range found {
		step := StatusStep
		if f.Code.Has(diagnosis.FailsJob) {
			step = "certificates"
		}
		l.warn(step, f.Where, strings.TrimSuffix(f.What+"; "+f.Remedy, "; "), !f.Warning)
	}
}

// problems returns the lasting findings that are no warnings.
func (l *dailyJob) problems() diagnosis.Findings {
	return slices.DeleteFunc(l.lasting(), func(f diagnosis.Finding) bool { return f.Warning })
}

// reportFindings begins with the first line of status if there is a problem.
func (l *dailyJob) reportFindings() {
	problems := l.problems()
	if len(problems) > 0 {
		l.warn(StatusStep, diagnosis.Cluster, l.status.Verdict.Text, true)
		l.report(problems)
		if last, found := l.status.Suspect(time.Now()); found {
			l.warn(StatusStep, diagnosis.Cluster, last.Text(), false)
		}
	}
	l.report(slices.DeleteFunc(l.lasting(), func(f diagnosis.Finding) bool { return !f.Warning }))
}

// reportDirectory names a CA that ends before the next leaves would, and the exports that are due. It
// comes after the hooks, which may have written those again.
func (l *dailyJob) reportDirectory() error {
	store := Certificates(l.cluster, l.o)
	in, err := store.Inspect(desired.Certificates(l.cluster))
	if err != nil {
		return err
	}
	for _, c := range in.Certificates {
		if c.Role == pki.CA && len(c.Problems) > 0 {
			l.warn("certificates", diagnosis.Cluster, c.Path+": "+strings.Join(c.Problems, "; "), false)
		}
	}
	copies, err := store.Copies(l.begun) // one that has become due since then is left to the next run
	l.report(diagnosis.OfCopies(copies, l.begun))
	return err
}
