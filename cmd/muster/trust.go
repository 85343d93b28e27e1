package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/output"
	"muster/cmd/muster/internal/usage"
	"muster/provision/inventory"
)

func newTrustCommand(a *app) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:     "trust",
		Short:   "add the SSH host keys of new hosts to the inventory",
		Example: "  muster trust",
		Long: `trust connects to every host, without logging in, and lists the host keys that this
workstation does not know. After your confirmation it writes them into the inventory
as hostKey. Everything else in the file stays as it is.

Compare the fingerprints on the console of each host before you confirm. trust never
replaces a key that is already known: a changed key is an error.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.trust(cmd.Context(), yes) },
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation")
	return cmd
}

// trust adds the keys in rounds: hosts behind a bastion answer only when its key is known.
func (a *app) trust(ctx context.Context, yes bool) error {
	if slices.Contains(a.files, standardInput) {
		return usage.Error(errors.New("trust cannot write to an inventory on standard input"), "pass a file with --file")
	}
	clusters, err := a.loadInventories(inventory.CanPrompt())
	if err != nil {
		return err
	}
	for added := []trustedKey{}; ; {
		keys, failed := inventories.NewKeys(ctx, clusters, a.options(ctx, operationFlags{}, nil))
		if len(keys) == 0 {
			text := trustedText(added)
			if failed != nil && len(added) == 0 { // a key may be unknown, or wrong
				text = output.Textf("no host key was added\n")
			}
			return errors.Join(failed, a.print.Line(map[string]any{"added": added}, text))
		}
		confirmed, err := a.confirmKeys(ctx, keys, yes)
		if err != nil {
			return err
		}
		if !confirmed {
			return errDeclined
		}
		if err := inventories.Pin(keys); err != nil {
			return err
		}
		for _, k := range keys {
			added = append(added, trustedKey{k.Cluster.File(), k.Cluster.Name, k.Name, k.KeyType, k.Fingerprint})
		}
		if clusters, _, err = a.readInventories(inventory.CanPrompt(), inventory.OptionalServer()); err != nil {
			return err
		}
	}
}

// confirmKeys shows the keys and asks whether they are right.
func (a *app) confirmKeys(ctx context.Context, keys []inventories.NewKey, yes bool) (bool, error) {
	table := tabwriter.NewWriter(a.err, 0, 0, 2, ' ', 0)
	for _, k := range keys {
		fmt.Fprintf(table, "%s\t%s\t%s\n", k.Host, k.KeyType, k.Fingerprint)
	}
	if err := table.Flush(); err != nil {
		return false, err
	}
	if yes {
		return true, nil
	}
	if !a.canPrompt() {
		return false, usage.Error(errNoTerminal, "compare the fingerprints above, and pass --yes")
	}
	fmt.Fprintf(a.err, "Compare them on the console of each host: ssh-keygen -lf %s\n", keys[0].KeyFile())
	return a.askYes(ctx, fmt.Sprintf("Add %s to the inventory? [y/N] ", count(len(keys), "host key")))
}

// trustedKey is a host key in the JSON output of trust.
type trustedKey struct {
	File        string `json:"file"`
	Cluster     string `json:"cluster"`
	Host        string `json:"host"`
	KeyType     string `json:"keyType"`
	Fingerprint string `json:"fingerprint"`
}

func trustedText(added []trustedKey) output.Text {
	if len(added) == 0 {
		return output.Textf("all host keys are known\n")
	}
	return output.Textf("added %s to the inventory\n", count(len(added), "host key"))
}
