package setup

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/usage"
	"muster/provision/inventory"
)

// trustOptions has the flags of muster trust, and what it works with.
type trustOptions struct {
	io        *terminal.Streams
	inventory *inventories.Loader
	runner    *operation.Runner

	yes bool
}

// NewTrustCommand returns the command muster trust.
func NewTrustCommand(factory *cli.Factory) *cobra.Command {
	o := &trustOptions{io: factory.IO, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "trust",
		Short:   "add the SSH host keys of new hosts to the inventory",
		Example: "  muster trust",
		Long: `trust lists the SSH host keys that are neither in the inventory nor in
known_hosts, without logging in. After your confirmation it adds them to the
inventory as hostKey.

Compare the fingerprints on the console of each host first. trust never replaces
a known key: a changed key is an error.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "skip the confirmation")
	return cmd
}

// run adds the keys in rounds: hosts behind a bastion answer only when its key is known.
func (o *trustOptions) run(ctx context.Context) error {
	if o.inventory.ReadsStdin() {
		return usage.Error(errors.New("trust cannot write to an inventory on standard input"), "pass a file with --file")
	}
	clusters, err := o.inventory.LoadAll(inventory.CanPrompt())
	if err != nil {
		return err
	}
	for added := []trustedKey{}; ; {
		keys, failed := inventories.NewKeys(ctx, clusters, o.runner.Options(ctx, operation.Flags{}, nil))
		if len(keys) == 0 {
			text := trustedText(added)
			if failed != nil && len(added) == 0 { // a key may be unknown, or wrong
				text = output.Textf("no host key was added\n")
			}
			return errors.Join(failed, o.io.Print.Line(map[string]any{"added": added}, text))
		}
		confirmed, err := o.inventory.ConfirmKeys(ctx, keys, o.yes)
		if err != nil {
			return err
		}
		if !confirmed {
			return prompt.ErrDeclined
		}
		if err := inventories.Pin(keys); err != nil {
			return err
		}
		for _, k := range keys {
			added = append(added, trustedKey{k.Cluster.File(), k.Cluster.Name, k.Name, k.KeyType, k.Fingerprint})
		}
		if clusters, _, err = o.inventory.Read(inventory.CanPrompt(), inventory.OptionalServer()); err != nil {
			return err
		}
	}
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
	return output.Textf("added %s to the inventory\n", textfmt.Count(len(added), "host key"))
}
