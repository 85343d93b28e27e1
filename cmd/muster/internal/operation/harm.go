package operation

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

// The names of the flags that accept a harm.
const (
	OutageFlag = "yes-outage"
	LoseFlag   = "yes-lose-writes"
	RiskFlag   = "accept-risk"
)

// HarmFlags accept harms; --yes accepts none. Outage and Lose have the names of the clusters to which a command may do
// the harm that it is for. Risks have the codes of all others.
type HarmFlags struct{ Outage, Lose, Risks []string }

// AddOutage defines --yes-outage; what ends its help text.
func (h *HarmFlags) AddOutage(set *pflag.FlagSet, what string) {
	set.StringSliceVar(&h.Outage, OutageFlag, nil, "for this `cluster`, "+what)
}

// AddLose defines --yes-lose-writes; what ends its help text.
func (h *HarmFlags) AddLose(set *pflag.FlagSet, what string) {
	set.StringSliceVar(&h.Lose, LoseFlag, nil, "for this `cluster`, "+what)
}

// AddRisks defines --accept-risk.
func (h *HarmFlags) AddRisks(set *pflag.FlagSet) {
	set.StringSliceVar(&h.Risks, RiskFlag, nil,
		"accept the risks with these `codes`, which the refusal names; a needless code is an error")
}

// NothingMore is the usage of a flag for a harm that the command does not have.
const NothingMore = "same as --yes"

func (h HarmFlags) given() bool { return len(h.Outage)+len(h.Lose)+len(h.Risks) > 0 }

// CheckNames keeps a command line that was written for one cluster from running on another.
func (h HarmFlags) CheckNames(clusters ...*inventory.Cluster) error {
	names := inventories.Names(clusters)
	for flag, given := range map[string][]string{OutageFlag: h.Outage, LoseFlag: h.Lose} {
		for _, name := range given {
			if !slices.Contains(names, name) {
				cause := fmt.Errorf("--%s names cluster %q, but the inventory has cluster %q", flag, name, strings.Join(names, ", "))
				return usage.Error(cause, "correct the flag, or pass the inventory of that cluster with --file")
			}
		}
	}
	return nil
}

// Agreed reports whether the command line answers the ordinary questions. A flag that accepts a harm does.
func (f Flags) Agreed() bool { return f.Yes || f.given() }

func (f Flags) accepts(h provision.Harm) bool {
	switch flag, value, _ := strings.Cut(strings.TrimPrefix(h.Flag, "--"), " "); flag {
	case OutageFlag:
		return slices.Contains(f.Outage, value)
	case LoseFlag:
		return slices.Contains(f.Lose, value)
	case RiskFlag:
		return slices.Contains(f.Risks, value)
	}
	return f.Agreed()
}
