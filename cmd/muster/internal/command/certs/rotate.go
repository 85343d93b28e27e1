package certs

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/maintenance/rotateca"
)

// phaseNames are the values of --until.
func phaseNames() map[string]pki.Phase {
	return map[string]pki.Phase{"trust": pki.Trusting, "issue": pki.Issuing, "drop": pki.Dropping}
}

// rotateOptions has the flags of muster certs rotate-ca, and what it works with.
type rotateOptions struct {
	io        *terminal.Streams
	prompt    *prompt.Prompter
	errors    *errortext.Printer
	inventory *inventories.Loader
	runner    *operation.Runner

	flags    operation.Flags
	until    string
	prepared []string

	// run sets these.
	clusters []*inventory.Cluster
	options  provision.Options
}

func newRotateCommand(factory *cli.Factory) *cobra.Command {
	o := &rotateOptions{io: factory.IO, prompt: factory.Prompt, errors: factory.Errors, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "rotate-ca",
		Short:   "rotate the CA without downtime",
		Example: "  muster certs rotate-ca",
		Long: `rotate-ca rotates the CA in three verified phases while the cluster stays
available. It does not need the old CA key, and resumes an interrupted rotation
when you run it again.

    trust   every member trusts the new CA in addition to the old CA
    issue   the new CA issues all certificates again, host by host
    drop    no member trusts the old CA; its certificate is archived

muster updates and restarts the kube-apiservers of the inventory. Other clients
need the new ca.crt and a restart after "trust", and new certificates (muster
certs export) after "issue".

rotate-ca asks before each phase, and stops before it would lock out a client.
Update that client, or name it with --prepared. Clusters in one file that share
a pki.dir go through each phase together.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	operation.AddWaitFlags(cmd, &o.flags)
	cmd.Flags().StringVar(&o.until, "until", "", "end after this phase: trust, issue or drop")
	cmd.Flags().StringSliceVar(&o.prepared, "prepared", nil,
		"`names` of clients, and of machines whose kube-apiserver muster cannot verify, that you have prepared for the next phase")
	cmd.Flags().BoolVarP(&o.flags.Yes, "yes", "y", false, "skip the confirmations before the phases")
	o.flags.AddOutage(cmd.Flags(), operation.NothingMore)
	o.flags.AddRisks(cmd.Flags())
	return cmd
}

func (o *rotateOptions) run(ctx context.Context) error {
	if err := o.flags.Check(); err != nil {
		return err
	}
	last, known := phaseNames()[o.until]
	if o.until != "" && !known {
		return usage.Error(fmt.Errorf("invalid --until %q", o.until), "use trust, issue or drop")
	}
	if o.until == "" && !o.flags.Agreed() && !o.prompt.CanPrompt() {
		return usage.Error(prompt.ErrNoTerminal, "run it on a terminal, or pass --yes, or --until trust to end before other clients are affected")
	}
	clusters, err := o.inventory.LoadAll()
	if err != nil {
		return err
	}
	if err := rotateca.Check(clusters); err != nil {
		return usage.Error(err, hint.Of(err))
	}
	if err := o.flags.CheckNames(clusters...); err != nil {
		return err
	}
	o.clusters = clusters
	o.options = o.runner.Options(ctx, o.flags, nil) // shared, to ask for a passphrase only once
	o.options.Prepared = hostname.OfEach(o.prepared, clusters...)
	o.options.AskKubernetes = o.io.Format == output.Plain
	if !o.flags.Agreed() {
		return o.runAsking(ctx, last)
	}
	if err := o.runTo(ctx, last); err != nil {
		return err
	}
	return o.runner.Risks.CheckAtEnd(o.flags)
}

// runTo goes to the end of a phase, or without one to the end, and says what is to do then.
func (o *rotateOptions) runTo(ctx context.Context, last pki.Phase) error {
	phase, err := o.show(ctx, last)
	if err == nil && (last == "" || phase == last) { // else an earlier run has printed it
		o.advise(phase)
	}
	return err
}

func (o *rotateOptions) advise(ended pki.Phase) {
	advice := afterPhase(o.clusters, ended)
	if len(o.prepared) > 0 && ended == pki.Issuing {
		advice = strings.ReplaceAll(advice, "muster certs rotate-ca", "muster certs rotate-ca --yes --prepared "+strings.Join(o.prepared, ","))
	}
	if advice != "" && o.io.Format != output.JSON {
		fmt.Fprintf(o.io.Out, "\n%s\n", advice)
	}
}

// runAsking asks before each phase that has not begun. With --until, which names the phases, it only asks about a pause.
func (o *rotateOptions) runAsking(ctx context.Context, last pki.Phase) error {
	pending, err := rotateca.Pending(ctx, o.clusters[0], o.options, last)
	if err != nil {
		return err
	}
	apiServers := 0
	if question.ControlPlane(o.clusters[0]) != "" {
		apiServers = rotateca.WorkingAPIServers(ctx, o.clusters[0], o.options)
	}
	for _, step := range pending {
		form := question.Rotate(o.clusters, step.Phase, apiServers)
		if last != "" && !form.Pauses() {
			continue
		}
		if last == "" && step.After != "" { // also if an earlier run has begun that phase, which may not have ended
			if _, err := o.show(ctx, step.After); err != nil {
				return err
			}
			fmt.Fprintln(o.io.Err)
		}
		agreed, err := o.prompt.Ask(ctx, form, o.flags.Consent())
		switch {
		case err != nil:
			return err
		case !agreed && (last != "" || step.After == ""):
			return prompt.ErrDeclined
		case !agreed:
			o.advise(step.After)
			return nil
		}
	}
	return o.runTo(ctx, last)
}

// show shows the progress and the results of a rotation up to the end of a phase.
func (o *rotateOptions) show(ctx context.Context, stop pki.Phase) (pki.Phase, error) {
	clusters, opts := o.clusters, o.options
	d := o.runner.NewDialog(inventories.HostNames(clusters[0]))
	d.Plans = true // no step confirm starts the display
	var shown progress.Reporter = d
	if len(clusters) > 1 {
		shown = o.runner.Progress.Lines(o.io.Err)
	} else {
		d.Resume()
	}
	opts.Accept = o.runner.Risks.Accept(o.flags, d.Ask)
	reports, err := rotateca.Until(ctx, clusters, stop, func(cluster *inventory.Cluster) provision.Options {
		opts.Reporter = o.runner.Progress.WithEvents(shown)
		if len(clusters) > 1 {
			opts.Reporter = progress.InCluster(cluster.Name, opts.Reporter)
		}
		return opts
	})
	shown.Stop(err == nil)
	if err != nil {
		return "", o.errors.Explain(err)
	}
	for i, cluster := range clusters {
		if i > 0 {
			_ = o.io.Print.Line(nil, output.Textf("\n"))
		}
		if err := printResult(o.io, o.prompt, cluster, reports[i]); err != nil {
			return "", err
		}
	}
	return reports[len(reports)-1].Phase, nil
}

// afterPhase describes the manual steps after a phase.
func afterPhase(clusters []*inventory.Cluster, phase pki.Phase) string {
	const whichExports = " (for each export and its command, run muster certs check)"
	cluster, delivered := clusters[0], question.ControlPlane(clusters[0])
	switch {
	case phase == pki.Trusting && delivered != "":
		return fmt.Sprintf("every member trusts both CAs. ca.crt on %s contains both.\n"+
			"next: copy %s/ca.crt to all other clients, and restart those that read it only when they start;\n"+
			"then run muster certs rotate-ca to continue", delivered, cluster.PKI.Dir)
	case phase == pki.Trusting:
		return fmt.Sprintf("every member trusts both CAs.\n"+
			"next: copy %s/ca.crt, which contains both, to all other clients"+whichExports+
			";\nrestart every kube-apiserver, which reads it only when it starts;\nthen run muster certs rotate-ca to continue",
			cluster.PKI.Dir)
	case phase == pki.Issuing && delivered != "":
		return fmt.Sprintf("every member serves certificates of the new CA. The new client certificate is on %s; "+
			"a kube-apiserver\nloads it without a restart.\nnext: copy new certificates to all other clients"+whichExports+
			";\nthen run muster certs rotate-ca to drop the old CA",
			delivered)
	case phase == pki.Issuing:
		return "every member serves certificates of the new CA.\nnext: copy new certificates to all other clients" +
			whichExports + ";\nthen run muster certs rotate-ca to drop the old CA"
	case phase == pki.Settled:
		return fmt.Sprintf("next: replace your safe copy of %s, which has the old CA;\n"+
			"clients that still have files of the old CA are locked out"+whichExports, cluster.PKI.Dir)
	}
	return ""
}
