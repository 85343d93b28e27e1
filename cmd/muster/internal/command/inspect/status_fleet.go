package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/view"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

func (o *statusOptions) statusFleet(ctx context.Context, clusters []*inventory.Cluster) error {
	if o.io.Format == output.HTML {
		return usage.Error(fmt.Errorf("--output html shows one cluster, but the inventory has %d", len(clusters)+len(o.inventory.Invalid)),
			"choose one with --cluster")
	}
	f, err := o.fleet.Open(ctx, o.flags, clusters)
	if err != nil {
		return err
	}
	defer f.Close()
	all := make([]provision.Status, len(clusters)+len(f.InvalidFiles()))
	failed := f.Each(ctx, clusters, func(ctx context.Context, c *inventory.Cluster) error {
		s, err := provision.GetStatus(ctx, c, o.withChecks(f.OptionsFor(ctx, c)))
		if err != nil {
			s = &provision.Status{Cluster: c.Name, Members: []provision.MemberStatus{}, Problem: err.Error()}
		}
		view.CompleteFindings(o.inventory.Completer(true, c), s.Findings)
		all[slices.Index(clusters, c)] = *s
		if err == nil && !s.Healthy {
			err = errortext.ErrUnhealthy
		}
		return err
	})
	for i, name := range f.InvalidFiles() {
		all[len(clusters)+i] = provision.Status{Cluster: name, Members: []provision.MemberStatus{}, Problem: "the inventory is invalid"}
	}
	if err := o.io.Print.Document(all, func(w io.Writer) {
		for i, s := range all[:len(clusters)] {
			o.printStatus(w, clusters[i], s)
			fmt.Fprintln(w)
		}
		for _, s := range all {
			fmt.Fprintf(w, "%s: %s\n", s.Cluster, strings.TrimPrefix(statusVerdict(s), s.Cluster+" is "))
		}
	}); err != nil {
		return err
	}
	return f.Unhealthy(ctx, failed)
}

func statusVerdict(s provision.Status) string {
	if s.Verdict != nil {
		return s.Verdict.Text
	}
	return errortext.Verdict(errors.New(s.Problem))
}
