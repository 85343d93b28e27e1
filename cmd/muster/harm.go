package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

const (
	outageFlag = "yes-outage"
	loseFlag   = "yes-lose-writes"
)

// harmFlags have the names of the clusters to which a command may do a harm. --yes accepts none.
type harmFlags struct{ outage, lose []string }

func (h *harmFlags) addOutage(set *pflag.FlagSet, what string) {
	set.StringSliceVar(&h.outage, outageFlag, nil, "accept for this `cluster` "+what)
}

func (h *harmFlags) addLose(set *pflag.FlagSet, what string) {
	set.StringSliceVar(&h.lose, loseFlag, nil, "accept for this `cluster` "+what)
}

func (h harmFlags) given() bool { return len(h.outage)+len(h.lose) > 0 }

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
	switch h.Kind {
	case provision.Outage:
		return slices.Contains(f.outage, h.Cluster)
	case provision.LostWrites:
		return slices.Contains(f.lose, h.Cluster)
	default:
		return f.agreed()
	}
}

type asker func(context.Context, question.Form, consent) (bool, error)

// accept returns provision.Options.Accept. Without a flag it asks on a terminal, unless ask is nil.
func (a *app) accept(f operationFlags, ask asker) func(context.Context, provision.Harm) (bool, error) {
	return func(ctx context.Context, h provision.Harm) (bool, error) {
		a.question.Lock() // other clusters of a fleet may be asking
		defer a.question.Unlock()
		switch {
		case f.accepts(h):
			if a.output != outputJSON {
				fmt.Fprintf(&quietWriter{mu: &a.screen, out: a.err}, "accepted: %s\n", h.Cause)
			}
			return true, nil
		case ask == nil || !a.canPrompt():
			return false, nil
		}
		return ask(ctx, question.Harm(h), consent{})
	}
}
