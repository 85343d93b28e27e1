package setup

import (
	"context"
	"fmt"
	"io"
	"slices"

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
		plans[slices.Index(f.Clusters, c)] = p
		return err
	})
	return plans, failed
}

// fleetPlan is the plan of one of several clusters in JSON.
type fleetPlan struct {
	*planJSON
	// Failed and Error replace the plan if it failed.
	Failed string `json:"failed,omitempty"` // the name of the cluster
	Error  string `json:"error,omitempty"`
}

// printPlans prints the text of each plan, or one list of all plans.
func (o *planOptions) printPlans(f *fleet.Fleet, plans []*plan.Plan, failed []error) error {
	list := make([]fleetPlan, len(plans))
	for i, p := range plans {
		c := f.Clusters[i]
		if failed[i] != nil {
			list[i] = fleetPlan{Failed: c.Name, Error: failed[i].Error()}
			_ = o.io.Print.Notice(nil, f.FailureText(c, failed[i]))
			continue
		}
		list[i] = fleetPlan{planJSON: &planJSON{p, p.Fingerprint()}}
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
	return o.io.Print.Document(list, nil)
}
