package certs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/certificates"
	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision"
	"muster/provision/inventory"
)

// exportOptions has the flags of muster certs export, and what it works with.
type exportOptions struct {
	io        *terminal.Streams
	inventory *inventories.Loader
	runner    *operation.Runner

	purpose  string
	client   string
	nameless bool
}

func newExportCommand(factory *cli.Factory) *cobra.Command {
	o := &exportOptions{io: factory.IO, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "export DIR|-",
		Short:   "export the files that a client of the cluster needs",
		Example: "  muster certs export ./patroni --client patroni",
		Long: `export writes the CA certificate, a client certificate and its key (PKCS#8) to a
directory. With "-" it writes a tar archive to standard output.

    muster certs export --for kube-apiserver DIR   # with kubeadm's file names
    muster certs export --client backup - | ssh host tar -x -C /etc/backup/pki

muster renews a --client certificate in pki.dir, but not the exported files:
status says when to export them again. export never overwrites the ca.crt of
another CA.

--for control-plane writes the saved control-plane PKI and encryption keys
(kubernetes.saveKeys) to a new or empty DIR.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usage.Error(errors.New("export needs one directory"), "pass a directory, or - for a tar archive on standard output")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return o.run(cmd.Context(), args[0])
		},
	}
	cmd.Flags().StringVar(&o.purpose, "for", "", "export for "+ForKubeAPIServer+" or "+ForControlPlane)
	cmd.Flags().StringVar(&o.client, "client", "", "export for another client with this name")
	cmd.Flags().BoolVar(&o.nameless, "no-common-name", false,
		"with --client, omit the common name, for a client of the JSON API that logs in with a password")
	return cmd
}

func (o *exportOptions) run(ctx context.Context, to string) error {
	switch {
	case o.nameless && o.client == "":
		return usage.Error(errors.New("--no-common-name needs --client"), "add --client NAME, which names the files")
	case (o.purpose == "") == (o.client == ""):
		return usage.Error(errors.New("export needs either --for or --client"), "pass either --for "+ForKubeAPIServer+" or --client NAME")
	case o.purpose != "" && o.purpose != ForKubeAPIServer && o.purpose != ForControlPlane:
		return usage.Error(fmt.Errorf("invalid --for %q", o.purpose),
			"use --for "+ForKubeAPIServer+" or "+ForControlPlane+", or --client NAME for another client")
	}
	if to == inventories.StandardInput && terminal.IsTerminal(o.io.Out) {
		return usage.Error(errors.New("refusing to write a tar archive with a private key to a terminal"),
			"pass a directory, or redirect the output")
	}
	cluster, err := o.inventory.Load(inventory.WithoutSSH())
	if err != nil {
		return err
	}
	store := o.runner.Certificates(ctx, cluster)
	var files []pki.File
	if o.purpose == ForControlPlane {
		if files, err = provision.SavedKeys(cluster, store); err == nil && to != inventories.StandardInput {
			err = certificates.NewDirectory(to)
		}
	} else {
		files, err = certificates.ClientFiles(ctx, cluster, store, o.client, o.nameless)
	}
	if err != nil {
		return err
	}
	if warning := provision.SavedKeysWarning(files); warning != "" {
		fmt.Fprintln(o.io.Err, "warning: "+warning)
	}
	var changed []string
	if to == inventories.StandardInput {
		err = certificates.WriteTar(terminal.Raw(o.io.Out), files)
	} else if changed, err = store.Export(to, files); err != nil {
		err = fmt.Errorf("export to %s: %w", to, err)
	}
	if err == nil && o.purpose != ForControlPlane {
		certificates.NoteCopy(ctx, o.io.Err, store, files, certificates.Destination(to, o.client, o.nameless))
	}
	if err != nil || to == inventories.StandardInput {
		return err
	}
	return o.io.Print.Line(map[string]any{"directory": to, "changed": append([]string{}, changed...)}, func(w io.Writer) {
		if len(changed) == 0 {
			fmt.Fprintf(w, "%s is up to date\n", to)
			return
		}
		fmt.Fprintf(w, "wrote %s to %s\n", strings.Join(changed, ", "), to)
	})
}

// ForKubeAPIServer is the only value of --for.
const ForKubeAPIServer = "kube-apiserver"

// ForControlPlane is the value of --for that exports the saved keys of Kubernetes.
const ForControlPlane = "control-plane"
