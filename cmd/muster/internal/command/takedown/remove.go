package takedown

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/view"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

// removeOptions has the flags of muster remove, and what it works with.
type removeOptions struct {
	io        *terminal.Streams
	prompt    *prompt.Prompter
	inventory *inventories.Loader
	runner    *operation.Runner

	flags operation.Flags
	data  bool
}

// NewRemoveCommand returns the command muster remove.
func NewRemoveCommand(factory *cli.Factory) *cobra.Command {
	o := &removeOptions{io: factory.IO, prompt: factory.Prompt, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "remove HOST",
		Short:   "remove a host from the running cluster",
		Example: "  muster remove controller-2",
		Long: `remove takes the member of a host out of the cluster, and uninstalls the server
and its certificates. It asks first, and refuses if the cluster would lose its
quorum or a kube-apiserver its last endpoint.

It first transfers the leadership, and updates the kube-apiservers in static
pods. The data and the scheduled snapshots stay unless you pass --data. Delete
the host from the inventory afterwards: otherwise apply refuses to run, or after
--data adds the host again.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usage.Error(errors.New("remove needs the name of one host"), inventories.ListHosts)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd.Context(), args[0]) },
	}
	f := cmd.Flags()
	f.BoolVar(&o.data, "data", false, "also delete the data of the member, and its scheduled snapshots")
	f.BoolVarP(&o.flags.Yes, "yes", "y", false, "skip the confirmation")
	o.flags.AddLose(f, operation.NothingMore)
	o.flags.AddRisks(f)
	f.IntVar(&o.flags.Concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	return cmd
}

func (o *removeOptions) run(ctx context.Context, host string) error {
	if err := o.flags.Check(); err != nil {
		return err
	}
	cluster, err := o.inventory.Load()
	if err != nil {
		return err
	}
	if err := o.flags.CheckNames(cluster); err != nil {
		return err
	}
	host = hostname.Of(host, cluster)
	if _, err := provision.Select(cluster, []string{host}); err != nil {
		return usage.Error(err, inventories.ListHosts)
	}
	d := o.runner.NewDialog([]string{host})
	stays := keptData{advice: o.io.Advice}
	changes, err := provision.Remove(ctx, cluster, o.runner.Options(ctx, o.flags, d), host, provision.ResetOptions{
		Data: o.data,
		Kept: stays.add,
		Review: func(outlook provision.Outlook) (bool, error) {
			answer := o.flags.Consent()
			answer.Given = answer.Given || len(outlook.Removal) == 0 && !o.prompt.CanPrompt() // scripts need no --yes for an empty host
			return d.AskWithRisks(ctx, o.flags, cluster.Name, withFiles(o.io, question.Remove(cluster, host, outlook, o.data), outlook), answer)
		},
	})
	if err := d.End(err); err != nil {
		return err
	}
	var endpoints []string
	for _, h := range cluster.Hosts {
		if h.Name != host {
			endpoints = append(endpoints, h.ClientURL())
		}
	}
	return o.io.Print.Line(stays.result(changes), output.Textf(
		"%s is no longer a member of cluster %s\n%snext: remove %[1]s from the inventory\n%[4]s",
		host, cluster.Name, stays.text(), o.io.Advice.Complete(keepHostKey(cluster, host)+view.FollowersText(endpoints))))
}

// keepHostKey warns if the entry of a kube-apiserver has its SSH settings from the entry that is to be deleted.
func keepHostKey(cluster *inventory.Cluster, removed string) string {
	for _, a := range cluster.APIServers() {
		if h, found := cluster.Controller(a); found && h.Name == removed && h.SSH.HostKey != "" {
			return "then run muster trust: the machine stays under kubernetes.apiservers, and its host key may be only in the deleted entry\n"
		}
	}
	return ""
}
