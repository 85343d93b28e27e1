package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/certificates"
	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision"
	"muster/provision/inventory"
)

func newCertsExportCommand(c certs) *cobra.Command {
	var purpose, client string
	var nameless bool
	cmd := &cobra.Command{
		Use:     "export DIR|-",
		Short:   "export the files that a client of the cluster needs",
		Example: "  muster certs export ./patroni --client patroni",
		Long: `export writes the CA certificate, a client certificate and its key to a
directory, or as a tar archive to standard output:

    muster certs export --for kube-apiserver DIR   # with kubeadm's file names
    muster certs export --client backup - | ssh host tar -x -C /etc/backup/pki

--client creates a certificate for another client, with NAME as its common name.
It is kept in clients/ of pki.dir, and renewed and replaced with all
others. The exported files are not: status, certs check and certs renew say when
to export them again. Keys are written in PKCS#8. export never overwrites a ca.crt
of another CA.

--for control-plane writes the keys of Kubernetes that apply has saved
(kubernetes.saveKeys), for a new control plane. DIR must be new or empty.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usage.Error(errors.New("export needs one directory"), "pass a directory, or - for a tar archive on standard output")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.export(cmd.Context(), purpose, client, args[0], nameless)
		},
	}
	cmd.Flags().StringVar(&purpose, "for", "", "export for "+kubeAPIServer+" or "+controlPlane)
	cmd.Flags().StringVar(&client, "client", "", "export for another client with this name")
	cmd.Flags().BoolVar(&nameless, "no-common-name", false,
		"with --client, omit the common name, for a client of the JSON API that logs in with a password")
	return cmd
}

func (c certs) export(ctx context.Context, purpose, client, to string, nameless bool) error {
	switch {
	case nameless && client == "":
		return usage.Error(errors.New("--no-common-name needs --client"), "add --client NAME, which names the files")
	case (purpose == "") == (client == ""):
		return usage.Error(errors.New("export needs either --for or --client"), "pass either --for "+kubeAPIServer+" or --client NAME")
	case purpose != "" && purpose != kubeAPIServer && purpose != controlPlane:
		return usage.Error(fmt.Errorf("invalid --for %q", purpose),
			"use --for "+kubeAPIServer+" or "+controlPlane+", or --client NAME for another client")
	}
	if to == standardInput && isTerminal(c.out) {
		return usage.Error(errors.New("refusing to write a tar archive with a private key to a terminal"),
			"pass a directory, or redirect the output")
	}
	cluster, err := c.loadInventory(inventory.WithoutSSH())
	if err != nil {
		return err
	}
	store := c.certificates(ctx, cluster)
	var files []pki.File
	if purpose == controlPlane {
		if files, err = provision.SavedKeys(cluster, store); err == nil && to != standardInput {
			err = certificates.NewDirectory(to)
		}
	} else {
		files, err = certificates.ClientFiles(ctx, cluster, store, client, nameless)
	}
	if err != nil {
		return err
	}
	if warning := provision.SavedKeysWarning(files); warning != "" {
		fmt.Fprintln(c.err, "warning: "+warning)
	}
	var changed []string
	if to == standardInput {
		err = certificates.WriteTar(raw(c.out), files)
	} else if changed, err = store.Export(to, files); err != nil {
		err = fmt.Errorf("export to %s: %w", to, err)
	}
	if err == nil && purpose != controlPlane {
		c.noteCopy(ctx, store, files, certificates.Destination(to, client, nameless))
	}
	if err != nil || to == standardInput {
		return err
	}
	return c.print.Line(map[string]any{"directory": to, "changed": append([]string{}, changed...)}, func(w io.Writer) {
		if len(changed) == 0 {
			fmt.Fprintf(w, "%s is up to date\n", to)
			return
		}
		fmt.Fprintf(w, "wrote %s to %s\n", strings.Join(changed, ", "), to)
	})
}

// noteCopy only warns of a failure, because the files are written.
func (a *app) noteCopy(ctx context.Context, store *pki.Store, files []pki.File, to pki.Destination) {
	if err := store.NoteCopy(ctx, files, to); err != nil {
		fmt.Fprintf(a.err, "warning: muster cannot tell you when these files expire: %v\n", err)
	}
}
