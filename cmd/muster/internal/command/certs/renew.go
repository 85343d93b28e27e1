package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

func newCertsRenewCommand(c certs) *cobra.Command {
	var flags operationFlags
	var which provision.Renewal
	cmd := &cobra.Command{
		Use:     "renew",
		Short:   "renew certificates without downtime",
		Example: "  muster certs renew\n  muster certs renew --all",
		Long: `renew replaces certificates that have less than a third of their lifetime left,
or those selected with --all or --within. It works host by host: it installs the
new certificates and verifies with a TLS handshake on every port that the member
serves them before it continues with the next host.

musterd reloads certificates without a restart. A server that does not is
restarted while the others keep the quorum.

With nothing due, renew only looks. The certificates keep their names until muster
apply, or --all, gives them those of the inventory.

renew then prints each problem and warning of muster status, with its fix. With
--quiet it prints only those that are still there after --timeout. The exit code is 1
if the renewal fails, or if there is a problem. With --quiet it is also 1 if the CA or
the certificate of a client needs a person, or a hook fails.

renew does not reach the files that certs export and monitoring have written. It
warns when one is due, with the command that writes it again.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return c.renew(cmd.Context(), flags, which) },
	}
	certsFlags(cmd, &flags)
	quietFlag(cmd, &flags)
	flags.addAllowProblems(cmd)
	flags.addRisks(cmd.Flags())
	cmd.Flags().BoolVar(&which.All, "all", false, "renew every certificate")
	cmd.Flags().StringVar(&which.Host, "host", "", "renew only the certificates of this host")
	lifetimeVar(cmd.Flags(), &which.Within, "within", "renew certificates that expire within this time, for example 60d")
	cmd.MarkFlagsMutuallyExclusive("all", "within")
	return cmd
}

func (c certs) renew(ctx context.Context, flags operationFlags, which provision.Renewal) error {
	if err := flags.check(); err != nil {
		return err
	}
	r := routine{flags: flags, sharesCertificates: true, run: func(ctx context.Context, a *app, cluster *inventory.Cluster) error {
		return certs{a}.renewOne(ctx, cluster, flags, which)
	}}
	if which.Host != "" {
		r.forOne = "--host"
	}
	return c.runRoutine(ctx, r)
}

func (c certs) renewOne(ctx context.Context, cluster *inventory.Cluster, flags operationFlags, which provision.Renewal) error {
	names := hostNames(cluster)
	which.Host = hostname.Of(which.Host, cluster)
	if which.Host != "" && !slices.Contains(names, which.Host) {
		return usage.Error(fmt.Errorf("the inventory has no host %q", which.Host), "choose one of: "+strings.Join(names, ", "))
	}
	if which.Host != "" && which.Within == 0 {
		which.All = true
	}
	r := c.newJobReporter(flags, names)
	shown := reporterFunc(func(e provision.Event) {
		if !e.Detail || !c.brief(c.err) {
			r.Report(e)
		}
	})
	report, err := provision.RenewCertificates(ctx, cluster, c.options(ctx, flags, shown), which)
	r.stop(err == nil)
	if err != nil {
		return c.explain(err)
	}
	remaining := c.risks.checkAtEnd(flags)
	if !flags.problemsOK {
		remaining = cmp.Or(remainingError(len(report.Remaining)), remaining)
	}
	if job, quiet := r.(*jobReporter); quiet {
		return cmp.Or(remaining, job.result())
	}
	report.Remaining = nil // the renewal has reported them
	if report.Changes == 0 && c.brief(c.out) {
		fmt.Fprintln(c.out, c.advice.Complete("no certificate was renewed; muster certs check shows when they expire"))
	}
	return cmp.Or(c.done(cluster, report), remaining)
}
