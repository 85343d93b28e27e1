package setup

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"muster/cmd/muster/internal/fleet"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/view"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/plan"
)

func (o *planOptions) planFleet(ctx context.Context, clusters []*inventory.Cluster) error {
	f, err := o.fleet.Open(ctx, o.flags, clusters)
	if err != nil {
		return err
	}
	defer f.Close()
	plans, failed := plansOf(ctx, f)
	if err := o.printPlans(f, plans, failed); err != nil {
		return err
	}
	if err := f.Failure(ctx, failed); err != nil {
		return err
	}
	if slices.ContainsFunc(plans, func(p *plan.Plan) bool { return !p.Empty() }) {
		return errortext.ErrDrift
	}
	return nil
}

// plansOf returns the plan or the error of every cluster.
func plansOf(ctx context.Context, f *fleet.Fleet) ([]*plan.Plan, []error) {
	plans := make([]*plan.Plan, len(f.Clusters))
	failed := f.Each(ctx, f.Clusters, func(ctx context.Context, c *inventory.Cluster) error {
		p, err := provision.Plan(ctx, c, f.OptionsFor(ctx, c))
		if err == nil {
			plans[slices.Index(f.Clusters, c)] = p
		}
		return err
	})
	return plans, failed
}

// fleetPlan is the plan of one of several clusters in JSON.
type fleetPlan struct {
	*planJSON
	// FleetFingerprint covers the plans of all clusters.
	FleetFingerprint string `json:"fleetFingerprint,omitempty"`
	// Failed and Error replace the plan if it failed.
	Failed string `json:"failed,omitempty"` // the name of the cluster
	Error  string `json:"error,omitempty"`
}

// printPlans prints the text of each plan, or one list of all plans.
func (o *planOptions) printPlans(f *fleet.Fleet, plans []*plan.Plan, failed []error) error {
	list, fingerprint := make([]fleetPlan, len(plans)+len(f.InvalidFiles())), fleetFingerprint(plans)
	for i, p := range plans {
		c := f.Clusters[i]
		if failed[i] != nil {
			list[i] = fleetPlan{Failed: c.Name, Error: failed[i].Error()}
			_ = o.io.Print.Notice(nil, f.FailureText(c, failed[i]))
			continue
		}
		list[i] = fleetPlan{planJSON: &planJSON{p, p.Fingerprint()}, FleetFingerprint: fingerprint}
		if err := o.io.Print.Line(nil, func(w io.Writer) {
			fmt.Fprintf(w, "cluster %s: %s\n", p.Cluster, p.Summary())
			if !p.Empty() {
				view.WritePlan(o.io, w, o.io.Out, c, p)
				fmt.Fprintf(w, "to apply exactly this plan: muster apply %s --plan %s\n\n", inventories.FlagsOf(c, true)+o.flags.PlanFlags(p),
					p.Fingerprint())
			}
		}); err != nil {
			return err
		}
	}
	for i, name := range f.InvalidFiles() {
		list[len(plans)+i] = fleetPlan{Failed: name, Error: "the inventory is invalid"}
	}
	return o.io.Print.Document(list, func(w io.Writer) {
		if fingerprint == "" {
			return
		}
		var risky []string
		for _, p := range plans {
			if p != nil && len(p.Risks) > 0 {
				risky = append(risky, p.Cluster)
			}
		}
		if len(risky) > 0 {
			fmt.Fprintf(w, "the plan of %s has risks, which only its own command above accepts\n", strings.Join(risky, ", "))
		}
		command := o.io.Advice.Complete("muster apply") + o.flags.PlanFlags(&plan.Plan{})
		fmt.Fprintf(w, "to roll out exactly these plans: %s --plan %s\n", command, fingerprint)
	})
}
