// Package diagnosis turns the evidence about a cluster into findings: causes, each with the next
// command. It is pure. All commands that inspect or repair a cluster use it, so they agree.
//
// It prefers the way that loses least: starting a machine to replacing its member, replacing a
// member to a recovery, a recovery to a restore.
package diagnosis

import (
	"maps"
	"slices"
)

// rule is a row of the table in kinds.go.
type rule struct {
	// find sees only the evidence, never the findings of another rule. It is nil for kinds that other commands report.
	find func(*cluster) Findings
	// hiddenBy are the findings of higher rules that make one of this rule redundant, or wrong.
	hiddenBy []hiding
	// stage is the part of the table, which adds to hiddenBy.
	stage stage
	kinds []Kind
	// rank is the position in the table.
	rank int
}

// stage is the question that a rule answers.
type stage int

const (
	// A rule without a stage says what is wrong with the cluster that the inventory describes.
	_ stage = iota
	// identity is whose cluster this is. Nothing can be said about damage while that is in doubt.
	identity
	// rebuilding is damage that only recover or restore can repair.
	rebuilding
	// repair is damage of single members. A command that rebuilds the cluster, or resumes, also puts that right.
	repair
	// anyCluster is true of any cluster.
	anyCluster
)

// result is a finding with the rule that has found it.
type result struct {
	Finding
	rule *rule
}

// hiding reports whether a finding of a higher rule hides another finding.
type hiding func(c *cluster, higher, f Finding) bool

func anywhere(codes ...Code) hiding {
	return func(_ *cluster, higher, _ Finding) bool { return slices.Contains(codes, higher.Code) }
}

func onSameHost(codes ...Code) hiding {
	return func(_ *cluster, higher, f Finding) bool {
		return higher.Where == f.Where && slices.Contains(codes, higher.Code)
	}
}

func anyProblem(_ *cluster, higher, _ Finding) bool { return !higher.Warning }

// problemOnSameHost is for a symptom: the higher finding says why the member does not serve.
func problemOnSameHost(_ *cluster, higher, f Finding) bool {
	return !higher.Warning && higher.Where == f.Where
}

func sameCommand(_ *cluster, higher, f Finding) bool { return higher.Next == f.Next }

// onlyFor limits a hiding to the findings of a rule that have one code.
func onlyFor(code Code, hides hiding) hiding {
	return func(c *cluster, higher, f Finding) bool { return f.Code == code && hides(c, higher, f) }
}

func (higher result) hides(c *cluster, r *rule, f Finding) bool {
	resumesOrRebuilds := higher.rule.stage == rebuilding || higher.Code == Interrupted
	doubtsIdentity := higher.rule.stage == identity && r.stage != anyCluster
	if doubtsIdentity || resumesOrRebuilds && r.stage == repair {
		return true
	}
	return slices.ContainsFunc(r.hiddenBy, func(hides hiding) bool { return hides(c, higher.Finding, f) })
}

// place is where a finding stands among those of higher rules.
type place int

const (
	last place = iota
	// first is for a step without which the others would be refused, or would take longer to end an outage.
	first
	// beforeSigning is for a finding that matters only if another one names apply or replace.
	beforeSigning
	// beforeWarnings keeps a problem of a low rule from standing below the closing warnings.
	beforeWarnings
)

func insert(shown []result, r result) []result {
	at := len(shown)
	switch r.place {
	case first:
		at = 0
	case beforeSigning:
		at = slices.IndexFunc(shown, func(other result) bool { return other.Next.Verb == Apply || other.Next.Verb == Replace })
		if at < 0 {
			return shown
		}
	case beforeWarnings:
		for at > 0 && shown[at-1].Warning {
			at--
		}
	}
	r.place = last
	return slices.Insert(shown, at, r)
}

// Of returns the findings in the order in which to act on them. A cluster is healthy if all of them are warnings.
func Of(e Evidence) Findings {
	c := withoutOutcasts(e)
	return inOrderOfRepair(c, withoutSideIssues(evaluate(c, rules())))
}

// ForDoctor returns the findings for which doctor exits with 1, and the warnings that it only shows.
func ForDoctor(e Evidence) (failing, passing Findings) {
	c := withoutOutcasts(e)
	all := inOrderOfRepair(c, evaluate(c, rules()))
	for _, f := range all {
		switch {
		case f.Code.Has(NotForDoctor):
		case f.Code == HostUnfit && !all.ShowFitness(): // doctor examines all hosts itself then
		case f.Warning && f.Code.Has(Ignorable|PassesDoctor):
			passing = append(passing, f)
		default:
			failing = append(failing, f)
		}
	}
	return failing, passing
}

// evaluate runs the rules in any order, and lets the table decide which of their findings are shown.
func evaluate(c *cluster, all []*rule) (shown []result) {
	found := map[*rule]Findings{}
	for _, r := range all {
		if r.find != nil {
			found[r] = r.find(c)
		}
	}
	for _, r := range slices.SortedFunc(maps.Keys(found), func(a, b *rule) int { return a.rank - b.rank }) {
		visible := only(found[r], func(f Finding) bool {
			return !slices.ContainsFunc(shown, func(higher result) bool { return higher.hides(c, r, f) })
		})
		for _, f := range joinFailedReads(visible) {
			shown = insert(shown, result{f, r})
		}
	}
	return shown
}
