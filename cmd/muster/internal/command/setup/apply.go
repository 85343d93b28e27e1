package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/plan"
	"muster/provision/remote"
	"muster/templates/shellword"
)

func newApplyCommand(a *app) *cobra.Command {
	var flags operationFlags
	var dryRun bool
	cmd := &cobra.Command{
		Use:        "apply",
		SuggestFor: []string{"install", "upgrade", "update", "up", "deploy"},
		Short:      "install or update the cluster as the inventory says, and verify it",
		Example:    "  muster apply\n  muster apply -f prod.yaml --yes",
		Long: `apply installs the server and its certificates on every host of the inventory,
starts the members, and verifies the cluster: every member is healthy, all agree
on the member list and on one leader, and a value written through one member can
be read from all of them.

It shows its plan and asks for confirmation; -o wide has every change. If the hosts
change before you confirm, it stops without making changes.

You can run apply again at any time. It changes only what differs from the
inventory, and resumes a run that failed or was killed.

  - New hosts join as learners and are promoted when they have caught up.
  - Members that are no longer in the inventory are removed from the cluster.
    If it has only new hosts, the cluster moves to them.
  - A kube-apiserver in a static pod gets the list of the members before any of
    them leaves. For one in a systemd unit, apply prints the flag.
  - Members are restarted one at a time while the others keep the quorum, the
    leader last. If the first one does not start with the new files, it is
    rolled back.
  - Data is never deleted.
  - A server that cannot use the present data, such as etcd after musterd, needs
    --yes-outage CLUSTER. All members then stop, and start again with all writes.
  - A minority of hosts that cannot be reached, or fail a check, is left out. apply
    makes the changes that cannot cost the quorum, and exits with 1.
  - If no host has data, but the certificate directory, the state file or the
    continuous backup shows that the cluster existed, apply stops. So it does if one
    of them cannot be read. Run muster restore, or pass --new-cluster.
  - The exit code is 1 if status would report a problem afterwards.

An inventory can have several clusters, one per YAML document, and --file can be
a directory or be repeated. apply works on all clusters in parallel; a cluster
that fails does not stop the others.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !dryRun {
				return a.applyAll(cmd.Context(), flags)
			}
			if err := a.plan(cmd.Context(), flags); !errors.Is(err, errDrift) {
				return err
			}
			return nil
		},
	}
	flags.forApply(cmd)
	cmd.Flags().BoolVar(&flags.newCluster, "new-cluster", false, newClusterUsage)
	cmd.Flags().BoolVar(&flags.downgrade, "allow-downgrade", false, downgradeUsage)
	flags.addAllowProblems(cmd)
	flags.addLose(cmd.Flags(), nothingMore)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print the plan and change nothing, as muster plan does; the exit code is 0 also if there are changes")
	return cmd
}

const newClusterUsage = "create an empty cluster on hosts without data, although this cluster existed before, or may have"

const downgradeUsage = "go back from a release that is newer than this muster"

// forApply defines the flags of apply and replace.
func (f *operationFlags) forApply(cmd *cobra.Command) {
	set := cmd.Flags()
	set.StringVar(&f.binaryDir, "binary-dir", "", "install musterd-linux-ARCH and musterctl-linux-ARCH from this directory")
	set.IntVar(&f.concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	f.timeout.addTo(set)
	set.BoolVarP(&f.yes, "yes", "y", false, "skip the confirmation")
	f.addOutage(set, "that all members stop for a change of the server")
	f.addRisks(set)
	set.StringVar(&f.approved, "plan", "", "apply only the plan with this fingerprint, which muster plan prints, and skip the confirmation")
}

// applyAll applies the inventory of every cluster.
func (a *app) applyAll(ctx context.Context, flags operationFlags) error {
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
	case len(clusters) > 1 && len(flags.risks) > 0:
		return usage.Error(fmt.Errorf("--%s is for one cluster, but the inventory has %d", riskFlag, len(clusters)),
			"select that cluster with --cluster")
	case len(clusters) > 1:
		a.briefProgress = true
		return a.applyFleet(ctx, flags, clusters)
	}
	if flags.kept == nil { // the run with the corrected inventory uses the uploads of this one
		flags.kept = new(remote.Kept)
		defer flags.kept.Close()
	}
	return a.applyAtOwnAddresses(ctx, flags, clusters[0], a.apply(ctx, flags, clusters[0], nil))
}

// apply runs apply, or replace for some hosts, and prints the result.
func (a *app) apply(ctx context.Context, flags operationFlags, cluster *inventory.Cluster, replaced []string) error {
	a.briefProgress = true
	d := a.newDialog(hostNames(cluster))
	d.plans = true
	o := a.options(ctx, flags, d)
	strict := len(replaced) == 0 && !flags.problemsOK // a replacement is one step of a repair
	o.AskKubernetes, o.AwaitHealth = true, strict
	isNew := false
	o.Approved, o.Show = flags.approved, func(p *plan.Plan) {
		isNew = isNew || createsCluster(cluster, p)
		if !flags.asks() && !p.Empty() && !a.live() { // a prompt has shown the plan, and a live display replaces it
			_ = a.print.Notice(newPlanEvent(p), func(w io.Writer) { a.writePlan(w, w, cluster, p) })
		}
		d.resume()
	}
	keys := keyOffer{app: a, cluster: cluster, open: flags.asks() && a.canPrompt()}
	if flags.asks() {
		o.Confirm = func(ctx context.Context, p *plan.Plan) (bool, error) {
			d.stop(false) // a further plan
			if err := keys.beforePlan(ctx, p); err != nil {
				return false, err
			}
			return a.confirmPlan(ctx, cluster, p, replaced)
		}
	}
	report, err := provision.ReplaceHosts(ctx, cluster, o, replaced) // without hosts it is Apply
	d.stop(err == nil)
	if changed, failed := keys.afterRun(ctx, err); failed != nil {
		return failed
	} else if changed != nil {
		flags.newCluster = flags.newCluster && err != nil
		return a.apply(ctx, flags, changed, replaced)
	}
	if errors.Is(err, provision.ErrNotNew) {
		err = usage.Error(fmt.Errorf("%w: cluster %s exists", provision.ErrNotNew, cluster.Name), hint.Of(err))
	}
	if err != nil && len(replaced) > 0 {
		err = cmp.Or(a.notInstalled(ctx, cluster), err)
	}
	if err := d.end(err); err != nil {
		return err
	}
	err = a.print.Line(newAppliedResult(a.advice, report), func(w io.Writer) { a.printApplied(w, cluster, report, isNew) })
	if err != nil || !strict {
		return err
	}
	return remainingError(len(report.Problems()) + len(report.OutdatedLists))
}

// appliedResult is the last line of the JSON output of apply and replace.
type appliedResult struct {
	applyResult
	Open []provision.Finding `json:"open,omitempty"`
	// Endpoints are the client URLs of the members, if the run has changed them.
	Endpoints     []string `json:"endpoints,omitempty"`
	OutdatedLists []string `json:"outdatedLists,omitempty"`
	// Problems are those that status still reports.
	Problems []provision.Finding `json:"problems,omitempty"`
}

func newAppliedResult(advice paste.Completer, r *provision.Report) appliedResult {
	completeFindings(advice, r.Open)
	problems := r.Problems()
	completeFindings(advice, problems)
	return appliedResult{newApplyResult(r.Changes, r.Elapsed, r.Status), r.Open, r.Endpoints, r.OutdatedLists, problems}
}

// errDeclined is returned when the operator does not confirm.
var errDeclined = errors.New("not confirmed; nothing was changed")

// errNoTerminal is the cause when a command needs a confirmation and cannot ask
// for it.
var errNoTerminal = errors.New("muster asks for confirmation, but standard input is not a terminal")

var errApplyUnconfirmed = usage.Error(errNoTerminal, "run it on a terminal, or pass --yes; muster plan shows the changes")

// planEvent is the line of apply's JSON output with the plan.
type planEvent struct {
	Time        time.Time  `json:"time"`
	Kind        string     `json:"kind"`
	Plan        *plan.Plan `json:"plan"`
	Fingerprint string     `json:"fingerprint"`
}

func newPlanEvent(p *plan.Plan) planEvent {
	return planEvent{Time: time.Now(), Kind: "plan", Plan: p, Fingerprint: p.Fingerprint()}
}

// confirmPlan shows the plan and asks for confirmation.
func (a *app) confirmPlan(ctx context.Context, cluster *inventory.Cluster, p *plan.Plan, replaced []string) (bool, error) {
	if p.Overview.Harmful { // the question about that harm follows, and stands for this one
		if changes := *p; a.canPrompt() {
			changes.Risks = slices.DeleteFunc(slices.Clone(p.Risks), func(r plan.Risk) bool { return r.Flag != "--yes" }) // it lists the others
			a.writePlan(a.err, a.err, cluster, &changes)
		}
		return true, nil
	}
	if !a.canPrompt() {
		return false, errApplyUnconfirmed
	}
	if len(replaced) == 0 {
		a.writePlan(a.err, a.err, cluster, p)
		return a.askYes(ctx, fmt.Sprintf("cluster %s: %s. Continue? [y/N] ", p.Cluster, p.Summary()))
	}
	form, listed := question.Replace(cluster, replaced, p)
	if !a.brief(a.err) {
		listed = p
	}
	a.writePlan(a.err, a.err, cluster, listed)
	return a.ask(ctx, form, consent{})
}

// applyResult has the fields of every result in JSON output.
type applyResult struct {
	Time    time.Time        `json:"time"`
	Kind    string           `json:"kind"`
	Changes int              `json:"changes"`
	Seconds float64          `json:"seconds"`
	Status  provision.Status `json:"status"`
}

func newApplyResult(changes int, took time.Duration, status provision.Status) applyResult {
	return applyResult{Time: time.Now(), Kind: "result", Changes: changes, Seconds: took.Seconds(), Status: status}
}

func count(n int, what string) string { return fmt.Sprint(n, " ", english.PluralWord(n, what, "")) }

// fromHere returns a command that lists the members from the workstation.
func fromHere(flags string) string {
	return invocation("muster") + " ctl " + flags + " -- member list -w table"
}

// onController returns the same for a controller, with the files installed there.
func onController(cluster *inventory.Cluster) string {
	const client = "healthcheck-client"
	dir, program := provision.HostPKIDir(cluster), "etcdctl"
	if cluster.Instance != "" { // it installs no link
		program = "musterctl-" + cluster.Instance
	}
	return shellword.Join(program, "--endpoints", cluster.Hosts[0].ClientURL(), "--cacert", filepath.Join(dir, "ca.crt"),
		"--cert", filepath.Join(dir, client+".crt"), "--key", filepath.Join(dir, client+".key"), "member", "list", "-w", "table")
}
