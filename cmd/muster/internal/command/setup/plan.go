package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/inventories"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/plan"
	"muster/templates/shellword"
)

// exitDrift is the exit code of plan when there are changes to make. All its
// errors exit with exitFailed, so that a script can tell them apart.
const exitDrift = 2

// errDrift makes plan exit with exitDrift. It is not printed.
var errDrift = errors.New("there are changes to make")

const planName = "plan"

func newPlanCommand(a *app) *cobra.Command {
	var flags operationFlags
	cmd := &cobra.Command{
		Use:     planName,
		Short:   "show what apply would change, without changing anything",
		Example: "  muster plan\n  muster plan -o wide",
		Long: `plan compares every host with the inventory and prints what apply would change:
accounts, directories, binaries, certificates, files, the systemd unit and its
flags, and the members of the cluster.

On a terminal it sums up what new hosts get; -o wide lists every change.

It is read-only: it copies no file to a host, not even temporarily, takes no
lock and creates no certificate.

With several clusters it prints every plan. If one of them fails, the exit code
is 1.

exit codes: 0 nothing to do, 2 changes to make, 1 the plan failed or leaves out a host`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.plan(cmd.Context(), flags) },
	}
	f := cmd.Flags()
	f.StringVar(&flags.binaryDir, "binary-dir", "", "compare with musterd-linux-ARCH and musterctl-linux-ARCH from this directory")
	f.IntVar(&flags.concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to read in parallel")
	f.BoolVar(&flags.newCluster, "new-cluster", false, newClusterUsage)
	flags.addOutage(f, "a change of the server, which plan refuses otherwise")
	flags.addLose(f, nothingMore)
	f.BoolVar(&flags.downgrade, "allow-downgrade", false, downgradeUsage)
	return cmd
}

func (a *app) plan(ctx context.Context, flags operationFlags) error {
	if err := flags.check(); err != nil {
		return err
	}
	clusters, err := a.loadInventories()
	if err == nil {
		err = flags.checkNames(clusters...)
	}
	switch {
	case err != nil:
		return err
	case len(clusters) > 1:
		return a.planFleet(ctx, flags, clusters)
	}
	cluster := clusters[0]
	p, failed := provision.Plan(ctx, cluster, a.options(ctx, flags, only(a.err, isTrouble)))
	if p == nil {
		return a.explain(failed)
	}
	err = a.print.Document(planJSON{p, p.Fingerprint()}, func(w io.Writer) {
		a.writePlan(w, a.out, cluster, p)
		summary := p.Summary()
		if failed != nil {
			summary += " now; the plan is incomplete"
		}
		fmt.Fprintf(w, "cluster %s: %s\n", p.Cluster, summary)
		if !p.Empty() {
			same := inventoryFlags(cluster, len(a.selected) > 0) + flags.planFlags(p)
			fmt.Fprintf(w, "to apply exactly this plan: muster apply %s --plan %s\n", same, p.Fingerprint())
		}
	})
	if failed != nil {
		return answeredError{failed}
	}
	if err == nil && !p.Empty() {
		return errDrift
	}
	return err
}

// inventoryFlags returns the flags that select a cluster, with --cluster if there
// are several.
func inventoryFlags(c *inventory.Cluster, several bool) string {
	file := c.File()
	if file == inventories.StdinName {
		file = standardInput
	}
	if several {
		return shellword.Join("-f", file, "--cluster", c.Name)
	}
	return shellword.Join("-f", file)
}

// planJSON is a plan in JSON.
type planJSON struct {
	*plan.Plan
	Fingerprint string `json:"fingerprint"`
}
