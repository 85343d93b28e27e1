package certs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

// csrOptions has the flags of muster certs csr, and what it works with.
type csrOptions struct {
	io        *terminal.Streams
	inventory *inventories.Loader
	runner    *operation.Runner

	within time.Duration
	all    bool
}

func newCSRCommand(factory *cli.Factory) *cobra.Command {
	o := &csrOptions{io: factory.IO, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "csr",
		Short:   "write certificate signing requests for your own CA",
		Example: "  muster certs csr --all",
		Long: `csr writes certificate signing requests for an external CA (pki.external). Each
missing or unsuitable certificate gets a .csr file, and a private key if it has
none.

  1. Have the requests signed.
  2. Put each .crt, followed by its intermediate CAs, beside its request.
  3. Put the CA certificate into ca.crt.
  4. Run muster apply, which checks and installs the certificates.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	cmd.Flags().BoolVar(&o.all, "all", false, "write a request for every certificate")
	lifetimeVar(cmd.Flags(), &o.within, "within", "also write requests for certificates that expire within this time, for example 60d")
	return cmd
}

func (o *csrOptions) run(ctx context.Context) error {
	cluster, err := o.inventory.Load(inventory.WithoutSSH())
	if err != nil {
		return err
	}
	if !cluster.PKI.External {
		return usage.Error(errors.New("muster manages the CA of this cluster and needs no requests"),
			"run muster certs renew for new certificates; for your own CA, set external: true under pki: in the inventory")
	}
	paths, err := o.runner.Certificates(ctx, cluster).Requests(ctx, provision.CertificateSpec(cluster),
		func(_ string, expires time.Time) bool {
			return o.all || time.Until(expires) < o.within
		})
	if err != nil {
		return err
	}
	return o.io.Print.Line(map[string]any{"requests": append([]string{}, paths...)}, func(w io.Writer) {
		if len(paths) == 0 {
			fmt.Fprintln(w, "all certificates are valid; no requests are needed")
		}
		for _, path := range paths {
			fmt.Fprintln(w, path)
		}
	})
}
