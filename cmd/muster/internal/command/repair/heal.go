package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

func newHealCommand(a *app) *cobra.Command {
	var flags operationFlags
	var every time.Duration
	cmd := &cobra.Command{
		Use:     "heal",
		Short:   "replace damaged members and renew certificates without asking",
		Example: "  muster heal --quiet",
		Long: `heal repairs what needs no decision of a person:

  - It replaces members whose data is damaged, one at a time and only while the
    others have a quorum. The damaged data is moved aside, not deleted.
  - It renews certificates that have less than a third of their lifetime left.

heal works on the clusters that have heal: true in the inventory. It needs the CA
key, which no host has, so run it beside the certificate directory: from a timer, or
with --every until it is interrupted. The hooks of replace and certs run as usual.

heal makes no other changes. It does not replace a damaged member if the hosts also
differ from the inventory, or if the same host had a damaged member within the last
day: it stops then and prints what to do. The exit code is 1 unless every member is
healthy in the end.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if every != 0 && every < time.Minute {
				return usage.Error(fmt.Errorf("invalid --every %v", every), "use 1m or more")
			}
			return a.healEvery(cmd.Context(), flags, every)
		},
	}
	set := cmd.Flags()
	set.StringVar(&flags.binaryDir, "binary-dir", "", "install musterd-linux-ARCH and musterctl-linux-ARCH from this directory")
	certsFlags(cmd, &flags)
	quietFlag(cmd, &flags)
	set.Var(newDuration(&every, 0), "every", "repeat after this time until interrupted, for example 1h")
	return cmd
}

// healEvery repairs the clusters once, or again and again until it is interrupted. Then a
// repair that fails does not end it.
func (a *app) healEvery(ctx context.Context, flags operationFlags, every time.Duration) error {
	if err := flags.check(); err != nil {
		return err
	}
	if _, err := a.clustersToHeal(); err != nil {
		return err
	}
	for {
		err := a.healAll(ctx, flags)
		if every == 0 {
			return err
		}
		if ctx.Err() == nil {
			a.report(err)
		}
		select {
		case <-time.After(every):
		case <-ctx.Done():
			return nil
		}
	}
}

// clustersToHeal returns the clusters that allow it.
func (a *app) clustersToHeal() ([]*inventory.Cluster, error) {
	clusters, err := a.loadInventories()
	if err != nil {
		return nil, err
	}
	allowed := slices.DeleteFunc(clusters, func(c *inventory.Cluster) bool { return !c.Heal })
	if len(allowed) == 0 {
		return nil, provision.ErrHealOff
	}
	return allowed, nil
}

// healAll repairs one cluster after the other. The inventory may have changed since the last time.
func (a *app) healAll(ctx context.Context, flags operationFlags) error {
	clusters, err := a.clustersToHeal()
	if err != nil {
		return err
	}
	var errs []error
	for _, cluster := range clusters {
		err := a.heal(ctx, flags, cluster)
		if err != nil && len(clusters) > 1 {
			err = fmt.Errorf("cluster %s: %w", cluster.Name, err)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (a *app) heal(ctx context.Context, flags operationFlags, cluster *inventory.Cluster) error {
	r := a.newJobReporter(flags, hostNames(cluster))
	healing, err := provision.Heal(ctx, cluster, a.options(ctx, flags, r))
	r.stop(err == nil)
	if err != nil {
		return a.explain(err)
	}
	// A replacement is reported even with --quiet: someone should check the disk of the damaged member.
	job, quiet := r.(*jobReporter)
	if quiet && healing.Status.Healthy && len(healing.Replaced) == 0 {
		return job.result()
	}
	result := struct {
		Time time.Time `json:"time"`
		Kind string    `json:"kind"`
		*provision.Healing
	}{time.Now(), "result", healing}
	err = a.print.Line(result, func(w io.Writer) {
		fmt.Fprintf(w, "cluster %s: %s\n", cluster.Name, healingText(healing))
		if !healing.Status.Healthy {
			printMembers(w, healing.Status)
		}
	})
	if err == nil && !healing.Status.Healthy {
		return a.unhealthy(&healing.Status)
	}
	if err == nil && quiet {
		return job.result()
	}
	return err
}

func healingText(h *provision.Healing) string {
	var done []string
	if len(h.Replaced) > 0 {
		done = append(done, "replaced the damaged member on "+strings.Join(h.Replaced, ", "))
	}
	if h.Renewed > 0 {
		done = append(done, "renewed certificates ("+count(h.Renewed, "change")+")")
	}
	if len(done) == 0 {
		return "nothing to repair"
	}
	return strings.Join(done, "; ")
}
