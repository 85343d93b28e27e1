package main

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

const (
	outageFlag = "yes-outage"
	loseFlag   = "yes-lose-writes"
	riskFlag   = "accept-risk"
)

// harmFlags accept harms; --yes accepts none. outage and lose have the names of the clusters to which a command may do
// the harm that it is for. risks have the codes of all others.
type harmFlags struct{ outage, lose, risks []string }

func (h *harmFlags) addOutage(set *pflag.FlagSet, what string) {
	set.StringSliceVar(&h.outage, outageFlag, nil, "accept for this `cluster` "+what)
}

func (h *harmFlags) addLose(set *pflag.FlagSet, what string) {
	set.StringSliceVar(&h.lose, loseFlag, nil, "accept for this `cluster` "+what)
}

func (h *harmFlags) addRisks(set *pflag.FlagSet) {
	set.StringSliceVar(&h.risks, riskFlag, nil,
		"accept the risks with these `codes`, which the refusal names; a code that the run does not have is an error")
}

// nothingMore is the usage of a flag for a harm that the command does not have.
const nothingMore = "the confirmation, and no risk"

func (h harmFlags) given() bool { return len(h.outage)+len(h.lose)+len(h.risks) > 0 }

// checkNames keeps a command line that was written for one cluster from running on another.
func (h harmFlags) checkNames(clusters ...*inventory.Cluster) error {
	names := inventories.Names(clusters)
	for flag, given := range map[string][]string{outageFlag: h.outage, loseFlag: h.lose} {
		for _, name := range given {
			if !slices.Contains(names, name) {
				cause := fmt.Errorf("--%s names cluster %q, but the inventory has cluster %q", flag, name, strings.Join(names, ", "))
				return usage.Error(cause, "correct the flag, or pass the inventory of that cluster with --file")
			}
		}
	}
	return nil
}

// agreed reports whether the command line answers the ordinary questions. A flag that accepts a harm does.
func (f operationFlags) agreed() bool { return f.yes || f.given() }

func (f operationFlags) accepts(h provision.Harm) bool {
	switch flag, value, _ := strings.Cut(strings.TrimPrefix(h.Flag, "--"), " "); flag {
	case outageFlag:
		return slices.Contains(f.outage, value)
	case loseFlag:
		return slices.Contains(f.lose, value)
	case riskFlag:
		return slices.Contains(f.risks, value)
	}
	return f.agreed()
}
