package provision

import (
	"context"
	"slices"

	"muster/provision/converge"
	"muster/provision/engine"
	"muster/provision/internal/checkup"
	"muster/provision/internal/diagnosis"
)

// Finding is something that is not as it should be. Its JSON form is stable.
type Finding struct {
	// Where is a host, "HOST -> HOST", or "cluster".
	Where string `json:"where"`
	// What is the cause, and Remedy the fix in words.
	What   string `json:"what"`
	Remedy string `json:"remedy,omitempty"`
	// Code names the kind of finding, Next is the command to run, and Needs is what a person must
	// provide before it. docs/runbook.md lists the values. Doctor's own checks have none.
	Code  string `json:"code,omitempty"`
	Next  string `json:"next,omitempty"`
	Needs string `json:"needs,omitempty"`
	// Warning is set if the cluster is healthy all the same.
	Warning bool `json:"warning,omitempty"`
}

func findingsOf(all diagnosis.Findings) []Finding {
	found := []Finding{}
	for _, f := range all {
		found = append(found, Finding{Where: f.Where, What: f.What, Remedy: f.Remedy, Code: string(f.Code), Next: f.Next, Needs: string(f.Needs), Warning: f.Warning})
	}
	return found
}

// findCauses gives an operation the diagnosis of a cluster that has been installed. The facts of
// the hosts must be known. Only a replacement depends on a comparison of the keys.
func findCauses(ctx context.Context, s *converge.State) (seen diagnosis.Observation) {
	s.Findings = nil
	if slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" }) {
		found := checkup.Run(ctx, s, checkup.Options{Looked: true, Compare: len(s.Replaces) > 0})
		seen, s.Findings = found.Observation, found.Findings
	}
	return seen
}
