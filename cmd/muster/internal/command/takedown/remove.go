package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

func newRemoveCommand(a *app) *cobra.Command {
	var flags operationFlags
	var data bool
	cmd := &cobra.Command{
		Use:     "remove HOST",
		Short:   "take a host out of the running cluster",
		Example: "  muster remove controller-2",
		Long: `remove transfers the leadership if the member of the host has it, removes the member
from the cluster, and then removes the server, its unit and its certificates from
the host. It asks for confirmation; -o wide lists the files. Nothing is changed
if the other members would lose the quorum, or a kube-apiserver its last member.
A kube-apiserver in a static pod first gets the list of the other members.

The data and the scheduled snapshots stay on the host unless --data is given. Remove
the host from the inventory afterwards. Otherwise the next apply refuses to continue, or after --data adds the
host again as a new member.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usage.Error(errors.New("remove needs the name of one host"), listHosts)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return a.remove(cmd.Context(), flags, args[0], data) },
	}
	f := cmd.Flags()
	f.BoolVar(&data, "data", false, "also delete the data of the member, and its scheduled snapshots")
	f.BoolVarP(&flags.yes, "yes", "y", false, "skip the confirmation")
	flags.addLose(f, nothingMore)
	flags.addRisks(f)
	f.IntVar(&flags.concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	return cmd
}

func (a *app) remove(ctx context.Context, flags operationFlags, host string, data bool) error {
	if err := flags.check(); err != nil {
		return err
	}
	cluster, err := a.loadInventory()
	if err != nil {
		return err
	}
	if err := flags.checkNames(cluster); err != nil {
		return err
	}
	host = hostname.Of(host, cluster)
	if _, err := provision.Select(cluster, []string{host}); err != nil {
		return usage.Error(err, listHosts)
	}
	d := a.newDialog([]string{host})
	stays := keptData{advice: a.advice}
	changes, err := provision.Remove(ctx, cluster, a.options(ctx, flags, d), host, provision.ResetOptions{
		Data: data,
		Kept: stays.add,
		Review: func(o provision.Outlook) (bool, error) {
			answer := flags.consent()
			answer.given = answer.given || len(o.Removal) == 0 && !a.canPrompt() // scripts need no --yes for an empty host
			return d.askWithRisks(ctx, flags, cluster.Name, a.withFiles(question.Remove(cluster, host, o, data), o), answer)
		},
	})
	if err := d.end(err); err != nil {
		return err
	}
	var endpoints []string
	for _, h := range cluster.Hosts {
		if h.Name != host {
			endpoints = append(endpoints, h.ClientURL())
		}
	}
	return a.print.Line(stays.result(changes), output.Textf(
		"%s is no longer a member of cluster %s\n%snext: remove %[1]s from the inventory\n%[4]s",
		host, cluster.Name, stays.text(), a.advice.Complete(keepHostKey(cluster, host)+followersText(endpoints))))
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
