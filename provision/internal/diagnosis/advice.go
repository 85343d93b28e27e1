package diagnosis

import (
	"slices"
	"strings"
)

// inOrderOfRepair turns the findings into steps. It knows no single rule: it goes by the commands that the findings name.
func inOrderOfRepair(c *cluster, shown []result) (steps Findings) {
	for _, r := range quorumFirst(c, shown) {
		r.failed = nil
		steps = append(steps, r.Finding)
	}
	return allowedFirst(c, withObstructions(c, steps))
}

// quorumFirst puts the start of members before an unreachable host, if that alone ends an outage.
func quorumFirst(c *cluster, shown []result) []result {
	var starts, away, rest []result
	for _, r := range shown {
		startsMember := slices.Contains([]Code{KubeletStopped, CannotStart, MemberStopped}, r.Code) || r.Code == MemberFailing && r.Needs == ""
		switch {
		case startsMember:
			starts = append(starts, r)
		case r.Code == HostUnreachable:
			away = append(away, r)
		case r.Warning || r.rule.stage == anyCluster:
			rest = append(rest, r)
		default: // another problem may keep the cluster down
			return shown
		}
	}
	if len(away) == 0 || len(starts) == 0 || c.Serves() || shown[0].Code != HostUnreachable {
		return shown
	}
	return slices.Concat(starts, away, rest)
}

// withoutSideIssues leaves out why apply would refuse a host on which a person has to work anyway.
func withoutSideIssues(shown []result) []result {
	return only(shown, func(r result) bool {
		needsPerson := slices.ContainsFunc(shown, func(g result) bool { return g.Where == r.Where && !g.Warning && g.Needs != "" })
		return !r.Refuses || r.Needs != Inspection || !needsPerson
	})
}

// withObstructions turns a warning into a problem if a command that another finding names would refuse because of it.
func withObstructions(c *cluster, steps Findings) Findings {
	refused := only(c.hosts, func(h host) bool { return steps.refuse(h.Name) })
	// apply leaves out a minority of the hosts, and repairs the others.
	minority := 2*(len(refused)+len(c.unreachable())) < len(c.hosts)
	for i, f := range steps {
		isObstructed := func(g Finding) bool {
			goesOnWithout := g.Next.Verb == Apply && minority && g.Where != f.Where && g.Where != Cluster
			return g.Next.Verb.changesHosts() && !goesOnWithout
		}
		if f.Refuses && slices.ContainsFunc(steps, isObstructed) {
			steps[i].Warning = false
		}
	}
	return steps
}

// refuse reports whether the commands that change hosts refuse one because of a finding.
func (all Findings) refuse(name string) bool {
	return slices.ContainsFunc(all, func(f Finding) bool { return f.Refuses && (f.Where == name || f.Where == Cluster) })
}

// allowedFirst lets the findings begin with a step that is allowed. A command that would refuse keeps its
// place in the way out, behind those that make it possible.
func allowedFirst(c *cluster, steps Findings) Findings {
	for i, f := range steps {
		if f.Needs != "" {
			continue
		}
		if condition := unmet(c, steps, f); condition != "" {
			steps[i].Needs, steps[i].Remedy = EarlierFix, "when "+condition+", "+f.Remedy
		}
	}
	problem, _ := steps.First()
	if problem.Needs != EarlierFix {
		return steps
	}
	at := slices.IndexFunc(steps, func(f Finding) bool { return !f.Warning && f.Needs != EarlierFix })
	if at < 0 {
		return slices.Insert(steps, 0, Finding{
			Where: Cluster, Code: MemberFailing, Needs: Inspection, Next: Command{Verb: Doctor},
			What:   "the next repair is possible only when " + unmet(c, steps, problem) + ", and muster does not know what prevents that",
			Remedy: "if members have just started, wait half a minute; otherwise run muster doctor, and muster logs",
		})
	}
	allowed := steps[at]
	return slices.Insert(slices.Delete(steps, at, at+1), 0, allowed)
}

// unmet returns a condition of the command of a finding that does not hold, or "".
func unmet(c *cluster, all Findings, f Finding) string {
	verb := f.Next.Verb
	needsHosts := verb == Apply || verb == Replace || (verb.Rebuilds() && f.Next != AbortRestore)
	if !needsHosts {
		return ""
	}
	var left []string
	for _, h := range c.hosts {
		if !isRefused(all, h) {
			continue
		}
		left = append(left, h.Name)
		if verb.Rebuilds() || h.Name == f.Where || slices.Contains(strings.Fields(f.Next.Args), h.Name) {
			return "muster can work on " + h.Name
		}
	}
	_, blocked := all.Blocking()
	_, noPKI := all.With(PKIMissing, PKIOutdated).First()
	switch {
	case verb.Rebuilds():
		return ""
	case blocked:
		return "the cluster has its data again"
	case noPKI:
		return "this workstation has the certificates of the cluster"
	case verb == Replace && !c.Serves():
		return "the cluster has a quorum"
	case verb == Apply && len(left) > 0 && mayLeaveOut(c, left) != nil:
		return "muster can work on " + strings.Join(left, ", ")
	}
	return ""
}

// isRefused reports a host that an operation cannot connect to, or that fails its checks.
func isRefused(all Findings, h host) bool {
	unfit := h.Facts.Is(func(f Facts) bool { return len(f.Unfit) > 0 })
	return h.IsUnreachable() || unfit && all.ShowFitness() || all.refuse(h.Name)
}
