package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/fleet"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
)

// statusOptions has the flags of muster status, and what it works with.
type statusOptions struct {
	io        *terminal.Streams
	prompt    *prompt.Prompter
	errors    *errortext.Printer
	inventory *inventories.Loader
	runner    *operation.Runner
	fleet     *fleet.Runner

	watch         bool
	quick         bool
	newKubernetes bool
	flags         operation.Flags
	interval      time.Duration
}

// NewStatusCommand returns the command muster status.
func NewStatusCommand(factory *cli.Factory) *cobra.Command {
	o := &statusOptions{
		io: factory.IO, prompt: factory.Prompt, errors: factory.Errors, inventory: factory.Inventory, runner: factory.Runner,
		fleet: factory.Fleet,
	}
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "show the health of the cluster and of every member",
		Example: "  muster status\n  muster status --watch",
		Long: `status shows whether the cluster is healthy, and how many failures it tolerates.
For each problem it prints the cause and the next command.

HEALTH is ok, degraded (available, with a warning), failing, unknown
(unreachable) or empty (not added yet). The exit code is 1 unless all members
are healthy and consistent, the backups work, and Kubernetes can write and still
contains its objects. status changes no host.

-o wide adds IDs, endpoints, the raft state, when each member last read all its
values (VERIFIED), and the last five operations. -o html writes a self-contained
page with key names but no values. --watch skips the kube-apiservers and the
keys. Both take one cluster.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	cmd.Flags().BoolVar(&o.quick, "quick", false, "omit the comparison of the keys, which takes minutes with a large database in etcd")
	cmd.Flags().BoolVarP(&o.watch, "watch", "w", false, "repeat the query until interrupted")
	cmd.Flags().Var(cli.NewDuration(&o.interval, 2*time.Second), "interval", "with --watch, time between two queries")
	cmd.Flags().StringVar(&o.flags.EtcdPrefix, "etcd-prefix", "", cli.EtcdPrefixUsage)
	cmd.Flags().BoolVar(&o.newKubernetes, "accept-new-kubernetes", false, "accept that the former Kubernetes objects are gone")
	cmd.MarkFlagsMutuallyExclusive("watch", "accept-new-kubernetes")
	return cmd
}

func (o *statusOptions) run(ctx context.Context) error {
	if o.watch {
		return o.watchStatus(ctx)
	}
	return o.status(ctx)
}

// withChecks adds the flags that change what status checks.
func (o *statusOptions) withChecks(opts provision.Options) provision.Options {
	opts.Quick, opts.NewKubernetes = o.quick, o.newKubernetes
	return opts
}

func (o *statusOptions) status(ctx context.Context) error {
	clusters, isFleet, err := o.inventory.LoadFleet()
	switch {
	case err != nil:
		return err
	case isFleet:
		return o.statusFleet(ctx, clusters)
	}
	cluster := clusters[0]
	notes := progress.Only(o.io.Err, func(e provision.Event) bool { return e.Kind == provision.EventNote && e.Host == "" })
	status, err := provision.GetStatus(ctx, cluster, o.withChecks(o.runner.Options(ctx, o.flags, notes)))
	if err != nil {
		return err
	}
	view.CompleteFindings(o.io.Advice, status.Findings)
	missing := notInstalledIn(cluster, status.Findings)
	if o.io.Format == output.HTML {
		err = o.writePage(ctx, cluster, status)
	} else {
		err = o.io.Print.Document(status, func(w io.Writer) {
			if missing == nil {
				o.printStatus(w, cluster, *status)
			} else {
				view.PrintProblems(w, provision.Status{Findings: slices.DeleteFunc(slices.Clone(status.Findings),
					func(f provision.Finding) bool { return f.Code == "not-installed" })})
			}
		})
	}
	switch {
	case err != nil:
		return err
	case missing != nil:
		return errortext.Answered(missing)
	}
	if !status.Healthy {
		return o.errors.Unhealthy(status)
	}
	return nil
}

// watchStatus prints the status until it is interrupted. On a terminal it replaces
// the previous status; as JSON it prints one line per status.
func (o *statusOptions) watchStatus(ctx context.Context) error {
	switch {
	case o.io.Format == output.HTML:
		return usage.Error(errors.New("--output html cannot be used with --watch"), "omit one of them")
	case o.interval < minInterval:
		return usage.Error(fmt.Errorf("invalid --interval %v", o.interval), fmt.Sprintf("use %v or more", minInterval))
	}
	cluster, err := o.inventory.Load()
	if err != nil {
		return err
	}
	inPlace := terminal.IsTerminal(o.io.Out)
	return provision.WatchStatus(ctx, cluster, o.runner.Options(ctx, operation.Flags{}, nil), o.interval, func(s *provision.Status) error {
		o.prompt.Question.RLock() // a host that is connected again may ask
		defer o.prompt.Question.RUnlock()
		view.CompleteFindings(o.io.Advice, s.Findings)
		now := time.Now()
		timed := struct {
			Time time.Time `json:"time"`
			provision.Status
		}{now, *s}
		return o.io.Print.Line(timed, func(w io.Writer) {
			if inPlace {
				fmt.Fprint(terminal.Raw(o.io.Out), terminal.ClearScreen)
			}
			printVerdict(w, *s)
			fmt.Fprintf(w, "cluster %s (%s) at %s\n\n", s.Cluster, textfmt.OrDash(s.ClusterID), now.Format(time.TimeOnly))
			view.PrintMemberTable(w, *s, o.io.Wide)
			view.PrintProblems(w, *s)
			printEmergencyPage(w, *s)
			fmt.Fprintln(w)
		})
	})
}

// minInterval limits the load of --watch.
const minInterval = 100 * time.Millisecond

// notInstalledIn returns an error if the findings say that no host has the server.
func notInstalledIn(cluster *inventory.Cluster, findings []provision.Finding) error {
	for _, f := range findings {
		switch {
		case f.Code != "not-installed":
		case f.Command == "adopt", f.Needs != "":
			return hint.Add(errors.New(f.What), f.Remedy)
		default:
			return operation.NotInstalledError(cluster, "run muster apply")
		}
	}
	return nil
}
