package rootcmd

import (
	"slices"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/command/certs"
	"muster/cmd/muster/internal/command/integrate/kubeadm"
	"muster/cmd/muster/internal/inventories"
	"muster/provision/inventory"
	"muster/provision/snapshot/partial"
)

// completions offers the shell the values of arguments and flags, among them the hosts and clusters of the inventory.
type completions struct{ inventory *inventories.Loader }

// addTo tells the shell which values the arguments and flags of a command and its subcommands take.
func (c completions) addTo(cmd *cobra.Command) {
	fixed := func(values ...string) cobra.CompletionFunc {
		return cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)
	}
	offers := map[string]cobra.CompletionFunc{
		"api-version": fixed(kubeadm.Versions()...),
		"arch":        fixed("amd64", "arm64"),
		"for":         fixed(certs.ForKubeAPIServer, certs.ForControlPlane),
		"from":        c.completeHosts,
		"host":        c.completeHosts,
		"log-level":   fixed("debug", "info", "warn", "error"),
		"topology":    fixed(string(inventory.External), string(inventory.Stacked)),
		"until":       fixed("trust", "issue", "drop"),
		"unverified":  fixed(partial.Refuse, partial.Skip, partial.WriteAnyway),
		"output": func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
			return formatsOf(cmd.CommandPath()), cobra.ShellCompDirectiveNoFileComp
		},
		"cluster": func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return inventories.Names(c.clustersToComplete(nil)), cobra.ShellCompDirectiveNoFileComp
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
		cmd.ValidArgsFunction = c.completeHosts
	}
	if cmd.Use == cmd.Name() { // it takes no argument
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	for _, sub := range cmd.Commands() {
		c.addTo(sub)
	}
}

func (c completions) completeHosts(_ *cobra.Command, given []string, _ string) (names []string, _ cobra.ShellCompDirective) {
	for _, cluster := range c.clustersToComplete(c.inventory.Selected) {
		names = append(names, inventories.HostNames(cluster)...)
	}
	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return slices.Contains(given, name) })
	return names, cobra.ShellCompDirectiveNoFileComp
}

// clustersToComplete reads neither standard input nor the SSH configuration, whose commands could ask a question.
func (c completions) clustersToComplete(selected []string) []*inventory.Cluster {
	if c.inventory.ReadsStdin() {
		return nil
	}
	source := inventories.Source{Files: c.inventory.Files, Selected: selected}
	// An invalid inventory offers nothing.
	clusters, _, _ := source.Read(inventory.WithoutSSH(), inventory.OptionalStoreKeys(), inventory.OptionalServer())
	return clusters
}
