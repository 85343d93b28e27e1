package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/certificates"
	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision"
	"muster/provision/inventory"
)

// phaseNames are the values of --until.
func phaseNames() map[string]pki.Phase {
	return map[string]pki.Phase{"trust": pki.Trusting, "issue": pki.Issuing, "drop": pki.Dropping}
}

func newCertsRotateCommand(c certs) *cobra.Command {
	var flags operationFlags
	var until string
	var prepared []string
	cmd := &cobra.Command{
		Use:     "rotate-ca",
		Short:   "replace the CA without downtime",
		Example: "  muster certs rotate-ca",
		Long: `rotate-ca replaces the CA in three phases, while the cluster keeps serving:

    trust   every member trusts the new CA in addition to the old one
    issue   the new CA issues all certificates again, host by host
    drop    no member trusts the old CA any more; its certificate is archived

Each phase is verified with TLS handshakes on every port of every member, and the
cluster is verified before and after. If a run stops or is killed, run the same
command again to resume it.

Other clients, such as a kube-apiserver, need new files between the phases:

    after trust   the ca.crt of the certificate directory, which contains both CAs
    after issue   certificates of the new CA (muster certs export)

rotate-ca asks before each phase. Use --yes to skip this, or --until to end after a
phase. It stops before a phase while a client has outdated files from muster certs
export or muster monitoring. Export them again, or name the client with --prepared.

Hosts that the inventory lists under kubernetes.apiservers,
and the controllers of a stacked cluster, get the files from muster. A kube-apiserver
reads ca.crt only when it starts, so muster restarts those after "trust" and after
"drop", one at a time. Restart all others yourself after "trust". rotate-ca stops
before a phase that would lock out a kube-apiserver on any machine of the inventory.
It also stops for a listed machine on which it finds no kube-apiserver, as under k0s.
Prepare that one yourself, and name its machine with --prepared.

Clusters in one file that share a pki.dir go through each phase together.

The old CA key is not needed: use rotate-ca also if it is lost.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return c.rotate(cmd.Context(), flags, until, prepared) },
	}
	certsFlags(cmd, &flags)
	cmd.Flags().StringVar(&until, "until", "", "end after this phase: trust, issue or drop")
	cmd.Flags().StringSliceVar(&prepared, "prepared", nil,
		"`names` of clients, and of machines whose kube-apiserver muster cannot verify, that you have prepared for the next phase")
	cmd.Flags().BoolVarP(&flags.yes, "yes", "y", false, "skip the confirmations before the phases")
	flags.addOutage(cmd.Flags(), nothingMore)
	flags.addRisks(cmd.Flags())
	return cmd
}

func (c certs) rotate(ctx context.Context, flags operationFlags, until string, prepared []string) error {
	if err := flags.check(); err != nil {
		return err
	}
	last, known := phaseNames()[until]
	if until != "" && !known {
		return usage.Error(fmt.Errorf("invalid --until %q", until), "use trust, issue or drop")
	}
	if until == "" && !flags.agreed() && !c.canPrompt() {
		return usage.Error(errNoTerminal, "run it on a terminal, or pass --yes, or --until trust to end before other clients are affected")
	}
	clusters, err := c.loadInventories()
	if err != nil {
		return err
	}
	if err := certificates.CheckSharedCA(clusters); err != nil {
		return err
	}
	if err := flags.checkNames(clusters...); err != nil {
		return err
	}
	r := rotation{certs: c, flags: flags, clusters: clusters, prepared: prepared}
	r.options = c.options(ctx, flags, nil) // shared, to ask for a passphrase only once
	r.options.Prepared = hostname.OfEach(prepared, clusters...)
	r.options.AskKubernetes = c.output == outputText
	if !flags.agreed() {
		return r.runAsking(ctx, last)
	}
	if err := r.runTo(ctx, last); err != nil {
		return err
	}
	return c.risks.checkAtEnd(flags)
}

// rotation is one run of rotate-ca.
type rotation struct {
	certs
	flags    operationFlags
	clusters []*inventory.Cluster
	prepared []string
	options  provision.Options
}

// runTo goes to the end of a phase, or without one to the end, and says what is to do then.
func (r rotation) runTo(ctx context.Context, last pki.Phase) error {
	phase, err := r.show(ctx, last)
	if err == nil && (last == "" || phase == last) { // else an earlier run has printed it
		r.advise(phase)
	}
	return err
}

func (r rotation) advise(ended pki.Phase) {
	advice := afterPhase(r.clusters, ended)
	if len(r.prepared) > 0 && ended == pki.Issuing {
		advice = strings.ReplaceAll(advice, "muster certs rotate-ca", "muster certs rotate-ca --yes --prepared "+strings.Join(r.prepared, ","))
	}
	if advice != "" && r.output != outputJSON {
		fmt.Fprintf(r.out, "\n%s\n", advice)
	}
}

// runAsking asks before each phase that has not begun. With --until, which names the phases, it only asks about a pause.
func (r rotation) runAsking(ctx context.Context, last pki.Phase) error {
	state, err := provision.Certificates(r.clusters[0], r.options).Rotation(ctx)
	if err != nil {
		return err
	}
	phases := []pki.Phase{pki.Trusting, pki.Issuing, pki.Dropping}
	apiServers := r.countAPIServers(ctx)
	if last != "" {
		phases = phases[:slices.Index(phases, last)+1]
	}
	for i, next := range phases {
		form := question.Rotate(r.clusters, next, apiServers)
		hasBegun := state.Phase != pki.Settled && !slices.Contains(phases[:i], state.Phase)
		if hasBegun || (last != "" && !form.Pauses()) {
			continue
		}
		if last == "" && i > 0 { // also if an earlier run has begun that phase, which may not have ended
			if _, err := r.show(ctx, phases[i-1]); err != nil {
				return err
			}
			fmt.Fprintln(r.err)
		}
		agreed, err := r.ask(ctx, form, r.flags.consent())
		switch {
		case err != nil:
			return err
		case !agreed && (last != "" || i == 0):
			return errDeclined
		case !agreed:
			r.advise(phases[i-1])
			return nil
		}
	}
	return r.runTo(ctx, last)
}

// countAPIServers returns how many kube-apiservers work, or may. If that cannot be read, it assumes the worst.
func (r rotation) countAPIServers(ctx context.Context) (working int) {
	if question.ControlPlane(r.clusters[0]) == "" {
		return 0
	}
	o := r.options
	o.Quick = true
	status, err := provision.GetStatus(ctx, r.clusters[0], o)
	if err != nil {
		return 1
	}
	for _, a := range status.APIServers {
		if a.Ready != "no" {
			working++
		}
	}
	return max(working, min(1, len(status.APIServers))) // one that is not ready can still serve
}

// show shows the progress and the results of a rotation up to the end of a phase.
func (r rotation) show(ctx context.Context, stop pki.Phase) (pki.Phase, error) {
	c, clusters, o := r.certs, r.clusters, r.options
	d := c.newDialog(hostNames(clusters[0]))
	d.plans = true // no step confirm starts the display
	var shown reporter = d
	if len(clusters) > 1 {
		shown = c.lineReporter(c.err)
	} else {
		d.resume()
	}
	o.Accept = c.accept(r.flags, d.ask)
	reports, err := certificates.RotateUntil(ctx, clusters, stop, func(cluster *inventory.Cluster) provision.Options {
		o.Reporter = c.reporter(shown)
		if len(clusters) > 1 {
			o.Reporter = inCluster{cluster.Name, o.Reporter}
		}
		return o
	})
	shown.stop(err == nil)
	if err != nil {
		return "", c.explain(err)
	}
	for i, cluster := range clusters {
		if i > 0 {
			_ = c.print.Line(nil, output.Textf("\n"))
		}
		if err := c.done(cluster, reports[i]); err != nil {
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
