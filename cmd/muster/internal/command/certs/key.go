package certs

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision/inventory"
)

// keyOptions has the flags of muster certs encrypt-key and decrypt-key, and what it works with.
type keyOptions struct {
	io        *terminal.Streams
	inventory *inventories.Loader
	runner    *operation.Runner

	recipients []string
	passphrase bool
}

func newEncryptCommand(factory *cli.Factory) *cobra.Command {
	o := &keyOptions{io: factory.IO, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "encrypt-key",
		Short:   "encrypt the CA key in the certificate directory",
		Example: "  muster certs encrypt-key --passphrase",
		Long: `encrypt-key encrypts the CA key with age, for recipients ("age1...") or with a
passphrase. The keys of later CAs and the saved control-plane keys are encrypted
in the same way.

It asks for the passphrase, or reads MUSTER_CA_NEW_PASSPHRASE. A key that is
already encrypted is encrypted again.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.passphrase == (len(o.recipients) > 0) {
				return usage.Error(errors.New("encrypt-key needs either a passphrase or recipients"), "pass either --passphrase or --recipient age1...")
			}
			return o.run(cmd.Context(), func(ctx context.Context, s *pki.Store) error {
				return s.EncryptKey(ctx, o.recipients, o.runner.Credentials.NewPassphrase(ctx))
			}, "the CA key is encrypted")
		},
	}
	cmd.Flags().StringArrayVar(&o.recipients, "recipient", nil, "encrypt for this age recipient; can be repeated")
	cmd.Flags().BoolVar(&o.passphrase, "passphrase", false, "encrypt with a passphrase")
	return cmd
}

func newDecryptCommand(factory *cli.Factory) *cobra.Command {
	o := &keyOptions{io: factory.IO, inventory: factory.Inventory, runner: factory.Runner}
	return &cobra.Command{
		Use:     "decrypt-key",
		Short:   "remove the encryption of the CA key",
		Example: "  muster certs decrypt-key",
		Long: `decrypt-key stores the CA key and the saved control-plane keys without
encryption. If the inventory sets pki.recipients, remove that list first.

All keys are then unencrypted, and git ignores them.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return o.run(cmd.Context(), func(ctx context.Context, s *pki.Store) error { return s.DecryptKey(ctx) }, "the CA key is not encrypted")
		},
	}
}

func (o *keyOptions) run(ctx context.Context, do func(context.Context, *pki.Store) error, done string) error {
	cluster, err := o.inventory.Load(inventory.WithoutSSH())
	if err != nil {
		return err
	}
	if len(cluster.PKI.Recipients) > 0 {
		return usage.Error(errors.New("the inventory has pki.recipients, for which muster apply encrypts all keys"),
			"edit that list and run muster apply, or remove the list first")
	}
	if err := do(ctx, o.runner.Certificates(ctx, cluster)); err != nil {
		return err
	}
	return o.io.Print.Line(map[string]any{"time": time.Now(), "kind": "result", "text": done}, output.Textf("%s\n", done))
}
