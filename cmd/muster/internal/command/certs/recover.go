package certs

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/provision"
)

// recoverOptions has what muster certs recover works with.
type recoverOptions struct {
	io        *terminal.Streams
	errors    *errortext.Printer
	inventory *inventories.Loader
	runner    *operation.Runner
}

func newRecoverCommand(factory *cli.Factory) *cobra.Command {
	o := &recoverOptions{io: factory.IO, errors: factory.Errors, inventory: factory.Inventory, runner: factory.Runner}
	return &cobra.Command{
		Use:     "recover",
		Short:   "restore a lost or outdated certificate directory from the hosts",
		Example: "  muster certs recover",
		Long: `recover copies missing or outdated certificates and keys from the hosts to the
certificate directory. It changes no host, and keeps the records of exports.

It also catches up with a CA rotation from a lost checkout. It cannot recover
the CA key: if that key is lost, run muster certs rotate-ca.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
}

func (o *recoverOptions) run(ctx context.Context) error {
	cluster, err := o.inventory.Load()
	if err != nil {
		return err
	}
	r := o.runner.Progress.Lines(o.io.Err)
	recovery, err := provision.RecoverCertificates(ctx, cluster, o.runner.Options(ctx, operation.Flags{}, r))
	if err != nil {
		return o.errors.Explain(err)
	}
	exports, err := o.runner.Certificates(ctx, cluster).Copies(time.Now())
	exportsUnknown := err != nil || len(exports) == 0
	return o.io.Print.Line(map[string]any{"time": time.Now(), "kind": "result", "changes": len(recovery.Changes), "missing": recovery.Missing},
		func(w io.Writer) {
			for _, change := range recovery.Changes {
				fmt.Fprintf(w, "recovered %s\n", change.Path)
			}
			if len(recovery.Changes) == 0 {
				fmt.Fprintln(w, "nothing to recover")
			}
			for _, m := range recovery.Missing {
				fmt.Fprintf(w, "still missing: %s\n", m)
			}
			lostKey := slices.Contains(recovery.Missing, "ca.key")
			if lostKey && exportsUnknown {
				fmt.Fprintln(w, "note: the list of exports was lost with the directory, or is empty, "+
					"so muster cannot name the clients that need a new CA")
			}
			switch {
			case lostKey:
				fmt.Fprintln(w, "next: restore ca.key from a copy; if there is none, rotate the CA with muster certs rotate-ca, without downtime")
			case len(recovery.Missing) > 0:
				fmt.Fprintln(w, "next: run muster apply to create the missing files")
			}
		})
}
