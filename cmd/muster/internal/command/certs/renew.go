package certs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/fleet"
	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

// renewOptions has the flags of muster certs renew, and what it works with.
type renewOptions struct {
	fleet *fleet.Runner
	risks *operation.Risks

	flags operation.Flags
	which provision.Renewal
}

func newRenewCommand(factory *cli.Factory) *cobra.Command {
	o := &renewOptions{fleet: factory.Fleet, risks: factory.Runner.Risks}
	cmd := &cobra.Command{
		Use:     "renew",
		Short:   "renew certificates without downtime",
		Example: "  muster certs renew\n  muster certs renew --all",
		Long: `renew replaces the certificates with less than a third of their lifetime left,
or those that --all or --within selects. It works host by host, and verifies
each port with a TLS handshake.

A server that cannot reload certificates is restarted while the others keep the
quorum. With kubernetes.renewCertificates, renew also renews kubeadm's
certificates and restarts the control plane node by node. Certificates keep
their names until apply or --all. renew warns when an exported certificate is
due for renewal.

The exit code is 1 if the renewal fails or status finds a problem. With --quiet,
only problems that outlast --timeout count, and so do a failed hook and a CA or
client certificate that needs a person.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	operation.AddWaitFlags(cmd, &o.flags)
	operation.AddQuietFlag(cmd, &o.flags)
	o.flags.AddAllowProblems(cmd)
	o.flags.AddRisks(cmd.Flags())
	cmd.Flags().BoolVar(&o.which.All, "all", false, "renew every certificate")
	cmd.Flags().StringVar(&o.which.Host, "host", "", "renew only the certificates of this host")
	lifetimeVar(cmd.Flags(), &o.which.Within, "within", "renew certificates that expire within this time, for example 60d")
	cmd.MarkFlagsMutuallyExclusive("all", "within")
	return cmd
}

func (o *renewOptions) run(ctx context.Context) error {
	if err := o.flags.Check(); err != nil {
		return err
	}
	r := fleet.Routine{Flags: o.flags, SharesCertificates: true,
		Run: func(ctx context.Context, worker *fleet.Worker, cluster *inventory.Cluster) error {
			return o.runOne(ctx, worker, cluster, o.which)
		}}
	if o.which.Host != "" {
		r.ForOne = "--host"
	}
	if err := o.fleet.Run(ctx, r); err != nil {
		return err
	}
	return o.risks.CheckAtEnd(o.flags) // any one of the clusters may have had the risk
}

func (o *renewOptions) runOne(ctx context.Context, worker *fleet.Worker, cluster *inventory.Cluster, which provision.Renewal) error {
	names := inventories.HostNames(cluster)
	which.Host = hostname.Of(which.Host, cluster)
	if which.Host != "" && !slices.Contains(names, which.Host) {
		return usage.Error(fmt.Errorf("the inventory has no host %q", which.Host), "choose one of: "+strings.Join(names, ", "))
	}
	if which.Host != "" && which.Within == 0 {
		which.All = true
	}
	r := worker.Runner.Progress.StartJob(o.flags.Quiet, names)
	shown := progress.Func(func(e provision.Event) {
		if !e.Detail || !worker.IO.Brief(worker.IO.Err) {
			r.Report(e)
		}
	})
	report, err := provision.RenewCertificates(ctx, cluster, worker.Runner.Options(ctx, o.flags, shown), which)
	r.Stop(err == nil)
	if err != nil {
		return worker.Errors.Explain(err)
	}
	var remaining error
	if !o.flags.AllowProblems {
		remaining = errortext.Remaining(len(report.Remaining))
	}
	if job, quiet := r.(*progress.Job); quiet {
		return cmp.Or(remaining, job.Result())
	}
	report.Remaining = nil // the renewal has reported them
	if report.Changes == 0 && worker.IO.Brief(worker.IO.Out) {
		fmt.Fprintln(worker.IO.Out, worker.IO.Advice.Complete("no certificate was renewed; muster certs check shows when they expire"))
	}
	return cmp.Or(printResult(worker.IO, worker.Prompt, cluster, report), remaining)
}
