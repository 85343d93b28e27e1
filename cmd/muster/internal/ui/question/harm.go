package question

import (
	"fmt"
	"slices"
	"strings"

	"muster/provision"
	"muster/provision/plan"
)

// Harms is the form for the harms that an operation foresees. Only a pause is accepted without the name of the cluster.
func Harms(all []provision.Harm) Form {
	h := all[0]
	if len(all) > 1 {
		return Form{Title: "The command has these risks for " + h.Cluster}.With(all)
	}
	f := Form{Instead: h.Instead, Name: h.Cluster}
	switch h.Kind {
	case provision.LostWrites:
		f.Title = "Writes of " + h.Cluster + " may be LOST: " + h.Cause
	case provision.Outage:
		f.Title = "An OUTAGE of " + h.Cluster + ": " + h.Cause
	default:
		f.Title, f.Name = "A pause of "+h.Cluster+": "+h.Cause, ""
	}
	return f
}

// With returns the form with a list of harms.
func (f Form) With(all []provision.Harm) Form {
	f.Risks = Risks(all)
	if slices.ContainsFunc(all, func(h provision.Harm) bool { return h.Kind != provision.Pause }) {
		f.Name = all[0].Cluster
	}
	return f
}

// Risks returns harms as a plan has them.
func Risks(all []provision.Harm) (risks []plan.Risk) {
	for _, h := range all {
		risks = append(risks, plan.Risk{Code: h.Code, Cause: h.Cause, Instead: h.Instead, Flag: h.Flag})
	}
	return risks
}

// RisksText lists risks, each with its code and the safe way.
func RisksText(all []plan.Risk) string {
	var b strings.Builder
	for _, r := range all {
		fmt.Fprintf(&b, "risk %s: %s\n  safer:  %s\n", r.Code, r.Cause, r.Instead)
	}
	return b.String()
}
