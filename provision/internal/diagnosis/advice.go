package diagnosis

import (
	"slices"
	"strings"
)

// checkAdvice lets the findings begin with a step that is allowed. A command that would refuse keeps its
// place in the way out, behind those that make it possible.
func (d *diagnosis) checkAdvice() {
	for i := range d.found {
		f := &d.found[i]
		if f.Needs != "" {
			continue
		}
		if condition := d.unmet(*f); condition != "" {
			f.Needs, f.Remedy = EarlierFix, "when "+condition+", "+f.Remedy
		}
	}
	first, _ := d.found.First()
	if first.Needs != EarlierFix {
		return
	}
	at := slices.IndexFunc(d.found, func(f Finding) bool { return !f.Warning && f.Needs != EarlierFix })
	if at < 0 {
		d.found = slices.Insert(d.found, 0, Finding{
			Where: Cluster, Code: MemberFailing, Needs: Inspection, Next: Command{Verb: Doctor},
			What:   "the next repair is possible only when " + d.unmet(first) + ", and muster does not know what prevents that",
			Remedy: "if members have just started, wait half a minute; otherwise run muster doctor, and muster logs",
		})
		return
	}
	allowed := d.found[at]
	d.found = slices.Insert(slices.Delete(d.found, at, at+1), 0, allowed)
}

// unmet returns a condition of the command of a finding that does not hold, or "".
func (d *diagnosis) unmet(f Finding) string {
	verb := f.Next.Verb
	needsHosts := verb == Apply || verb == Replace || (verb.Rebuilds() && f.Next != AbortRestore)
	if !needsHosts {
		return ""
	}
	var left []string
	for _, h := range d.hosts {
		if !d.isRefused(h) {
			continue
		}
		left = append(left, h.Name)
		if verb.Rebuilds() || h.Name == f.Where || slices.Contains(strings.Fields(f.Next.Args), h.Name) {
			return "muster can work on " + h.Name
		}
	}
	_, blocked := d.found.Blocking()
	_, noPKI := d.found.With(PKIMissing, PKIOutdated).First()
	switch {
	case verb.Rebuilds():
		return ""
	case blocked:
		return "the cluster has its data again"
	case noPKI:
		return "this workstation has the certificates of the cluster"
	case verb == Replace && len(d.serving()) == 0:
		return "the cluster has a quorum"
	case verb == Apply && len(left) > 0 && d.mayLeaveOut(left) != nil:
		return "muster can work on " + strings.Join(left, ", ")
	}
	return ""
}

// isRefused reports a host that an operation cannot connect to, or that fails its checks.
func (d *diagnosis) isRefused(h host) bool {
	unfit := len(h.Unfit) > 0 && !d.has(NotInstalled, Interrupted, RestoredByHand) // these hide the checks of apply
	return h.Unreachable != "" || unfit || slices.ContainsFunc(d.found, func(f Finding) bool {
		return f.Refuses && (f.Where == h.Name || f.Where == Cluster)
	})
}
