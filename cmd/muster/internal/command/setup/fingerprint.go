package setup

import (
	"fmt"
	"slices"
	"strings"

	"muster/provision/hint"
	"muster/provision/plan"
)

// The fingerprint of a fleet has the beginning of that of each plan with changes. A clone that knows nothing of an earlier run
// can therefore check each cluster by itself, and finish a rollout of which some clusters are done.
const (
	fleetPrefix = "fleet-"
	partLength  = 8
)

func isFleetFingerprint(text string) bool { return strings.HasPrefix(text, fleetPrefix) }

// fleetFingerprint is empty if no plan has changes. A plan that has failed is nil.
func fleetFingerprint(plans []*plan.Plan) string {
	parts := ""
	for _, p := range plans {
		if p != nil && !p.Empty() {
			parts += p.Fingerprint()[:partLength]
		}
	}
	if parts == "" {
		return ""
	}
	return fleetPrefix + parts
}

// checkFleetFingerprint refuses plans with changes that a fingerprint does not cover.
func checkFleetFingerprint(approved string, plans []*plan.Plan) error {
	var parts, differ []string
	for part := range slices.Chunk([]byte(strings.TrimPrefix(approved, fleetPrefix)), partLength) {
		parts = append(parts, string(part))
	}
	for _, p := range plans {
		if p != nil && !p.Empty() && !slices.Contains(parts, p.Fingerprint()[:partLength]) {
			differ = append(differ, p.Cluster)
		}
	}
	if len(differ) == 0 {
		return nil
	}
	return hint.Add(fmt.Errorf("the plan of %s is not the approved one; no cluster was changed", strings.Join(differ, ", ")),
		"run muster plan, and pass the new fingerprint; or run muster apply --cluster "+strings.Join(differ, ",")+", and then the same command")
}
