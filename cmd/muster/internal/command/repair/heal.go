package repair

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

// healOptions has the flags of muster heal, and what it works with.
type healOptions struct {
	io        *terminal.Streams
	errors    *errortext.Printer
	inventory *inventories.Loader
	runner    *operation.Runner

	flags operation.Flags
	every time.Duration
}

// NewHealCommand returns the command muster heal.
func NewHealCommand(factory *cli.Factory) *cobra.Command {
	o := &healOptions{io: factory.IO, errors: factory.Errors, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "heal",
		Short:   "replace damaged members and renew certificates without asking",
		Example: "  muster heal --quiet",
		Long: `heal replaces corrupted members, renews certificates that are due, and
defragments etcd members whose file is more than half free. It works without
asking, on the clusters with heal: true in the inventory.

It repairs one member at a time, keeps the quorum, and keeps corrupted data as a
backup. It needs the CA key, so run it beside the certificate directory, from a
timer or with --every. The hooks of replace and certs run as usual.

heal replaces no member if the hosts differ from the inventory, or if the same
host was corrupted within the last day. The exit code is 1 unless every member
ends up healthy.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.every != 0 && o.every < time.Minute {
				return usage.Error(fmt.Errorf("invalid --every %v", o.every), "use 1m or more")
			}
			return o.run(cmd.Context())
		},
	}
	set := cmd.Flags()
	set.StringVar(&o.flags.BinaryDir, "binary-dir", "", "install musterd-linux-ARCH and musterctl-linux-ARCH from this directory")
	operation.AddWaitFlags(cmd, &o.flags)
	operation.AddQuietFlag(cmd, &o.flags)
	set.Var(cli.NewDuration(&o.every, 0), "every", "repeat after this time until interrupted, for example 1h")
	return cmd
}

// run repairs the clusters once, or again and again until it is interrupted. Then a
// repair that fails does not end it.
func (o *healOptions) run(ctx context.Context) error {
	if err := o.flags.Check(); err != nil {
		return err
	}
	if _, err := o.clustersToHeal(); err != nil {
		return err
	}
	for {
		err := o.healAll(ctx)
		if o.every == 0 {
			return err
		}
		if ctx.Err() == nil {
			o.errors.Report(err)
		}
		select {
		case <-time.After(o.every):
		case <-ctx.Done():
			return nil
		}
	}
}

// clustersToHeal returns the clusters that allow it.
func (o *healOptions) clustersToHeal() ([]*inventory.Cluster, error) {
	clusters, _, err := o.inventory.LoadFleet()
	if err != nil {
		return nil, err
	}
	allowed := slices.DeleteFunc(clusters, func(c *inventory.Cluster) bool { return !c.Heal })
	if len(allowed)+len(o.inventory.Invalid) == 0 { // an invalid file may allow it
		return nil, provision.ErrHealOff
	}
	return allowed, nil
}

// healAll repairs one cluster after the other. The inventory may have changed since the last time.
func (o *healOptions) healAll(ctx context.Context) error {
	clusters, err := o.clustersToHeal()
	if err != nil {
		return err
	}
	var errs []error
	for _, file := range o.inventory.Invalid {
		fmt.Fprintln(o.io.Err, file.Problems)
		errs = append(errs, fmt.Errorf("%s was left out, because it is invalid", file.Name))
	}
	for _, cluster := range clusters {
		err := o.heal(ctx, cluster)
		if err != nil && len(clusters) > 1 {
			err = fmt.Errorf("cluster %s: %w", cluster.Name, err)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (o *healOptions) heal(ctx context.Context, cluster *inventory.Cluster) error {
	r := o.runner.Progress.StartJob(o.flags.Quiet, inventories.HostNames(cluster))
	healing, err := provision.Heal(ctx, cluster, o.runner.Options(ctx, o.flags, r))
	r.Stop(err == nil)
	if err != nil {
		return o.errors.Explain(err)
	}
	// A replacement is reported even with --quiet: someone should check the disk of the damaged member.
	job, quiet := r.(*progress.Job)
	if quiet && healing.Status.Healthy && len(healing.Replaced) == 0 {
		return job.Result()
	}
	result := struct {
		Time time.Time `json:"time"`
		Kind string    `json:"kind"`
		*provision.Healing
	}{time.Now(), "result", healing}
	err = o.io.Print.Line(result, func(w io.Writer) {
		fmt.Fprintf(w, "cluster %s: %s\n", cluster.Name, healingText(healing))
		if !healing.Status.Healthy {
			view.PrintMembers(w, healing.Status)
		}
	})
	if err == nil && !healing.Status.Healthy {
		return o.errors.Unhealthy(&healing.Status)
	}
	if err == nil && quiet {
		return job.Result()
	}
	return err
}

func healingText(h *provision.Healing) string {
	var done []string
	if len(h.Replaced) > 0 {
		done = append(done, "replaced the damaged member on "+strings.Join(h.Replaced, ", "))
	}
	if h.Renewed > 0 {
		done = append(done, "renewed certificates ("+textfmt.Count(h.Renewed, "change")+")")
	}
	if len(h.Defragmented) > 0 {
		done = append(done, "defragmented "+strings.Join(h.Defragmented, ", "))
	}
	if len(done) == 0 {
		return "nothing to repair"
	}
	return strings.Join(done, "; ")
}
