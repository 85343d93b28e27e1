package main

import (
	"slices"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/inventories"
	"muster/provision/inventory"
	"muster/provision/snapshot/partial"
)

// addCompletions tells the shell which values the arguments and flags of a command and its subcommands take.
func (a *app) addCompletions(cmd *cobra.Command) {
	fixed := func(values ...string) cobra.CompletionFunc {
		return cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)
	}
	offers := map[string]cobra.CompletionFunc{
		"api-version": fixed(kubeadmVersions()...),
		"arch":        fixed("amd64", "arm64"),
		"for":         fixed(kubeAPIServer, controlPlane),
		"from":        a.completeHosts,
		"host":        a.completeHosts,
		"log-level":   fixed("debug", "info", "warn", "error"),
		"topology":    fixed(string(inventory.External), string(inventory.Stacked)),
		"until":       fixed("trust", "issue", "drop"),
		"unverified":  fixed(partial.Refuse, partial.Skip, partial.WriteAnyway),
		"output": func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
			return formatsOf(cmd.CommandPath()), cobra.ShellCompDirectiveNoFileComp
		},
		"cluster": func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return inventories.Names(a.clustersToComplete(nil)), cobra.ShellCompDirectiveNoFileComp
		},
	}
	if cmd.Name() == "top" { // its hosts are those without an inventory
		offers["host"] = cobra.NoFileCompletions
	}
	for name, offer := range offers {
		if cmd.LocalFlags().Lookup(name) != nil {
			_ = cmd.RegisterFlagCompletionFunc(name, offer) // the flag exists, and has no function yet
		}
	}
	switch cmd.CommandPath() {
	case "muster exec", "muster logs", "muster remove", "muster replace", "muster kubeadm join", "muster kubeadm reset":
		cmd.ValidArgsFunction = a.completeHosts
	}
	if cmd.Use == cmd.Name() { // it takes no argument
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	for _, sub := range cmd.Commands() {
		a.addCompletions(sub)
	}
}

func (a *app) completeHosts(_ *cobra.Command, given []string, _ string) (names []string, _ cobra.ShellCompDirective) {
	for _, cluster := range a.clustersToComplete(a.selected) {
		names = append(names, hostNames(cluster)...)
	}
	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return slices.Contains(given, name) })
	return names, cobra.ShellCompDirectiveNoFileComp
}

// clustersToComplete reads neither standard input nor the SSH configuration, whose commands could ask a question.
func (a *app) clustersToComplete(selected []string) []*inventory.Cluster {
	if slices.Contains(a.files, standardInput) {
		return nil
	}
	source := inventories.Source{Files: a.files, Selected: selected}
	// An invalid inventory offers nothing.
	clusters, _, _ := source.Read(inventory.WithoutSSH(), inventory.OptionalStoreKeys(), inventory.OptionalServer())
	return clusters
}
