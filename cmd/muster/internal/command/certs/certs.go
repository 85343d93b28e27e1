package certs

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/provision"
	"muster/provision/inventory"
)

// NewCertsCommand returns the command muster certs.
func NewCertsCommand(factory *cli.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "certs",
		Short:   "check, renew and export certificates, and rotate the CA",
		Example: "  muster certs check",
		Long: `certs manages the certificates of a cluster. They are stored in the certificate
directory (pki.dir) with the CA key, which muster never copies to a host.

muster decrypts an encrypted CA key only to sign. It asks for the passphrase, or
reads MUSTER_CA_PASSPHRASE or the identity in --ca-identity. With pki.recipients
all keys are encrypted, and muster also tries your keys in ~/.ssh.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(
		newCheckCommand(factory), newRenewCommand(factory), newRotateCommand(factory), newExportCommand(factory),
		newCSRCommand(factory), newRecoverCommand(factory), newEncryptCommand(factory), newDecryptCommand(factory),
	)
	return cmd
}

// lifetimeVar defines a flag with the duration format of the inventory.
func lifetimeVar(flags interface {
	Func(name, usage string, fn func(string) error)
}, into *time.Duration, name, usage string) {
	flags.Func(name, usage, func(text string) error {
		var l inventory.Lifetime
		if err := l.UnmarshalText([]byte(text)); err != nil {
			return errors.New("use a duration such as 60d, 12h or 1y")
		}
		*into = l.Duration()
		return nil
	})
}

// printResult prints the result of an operation on certificates.
func printResult(
	streams *terminal.Streams, prompter *prompt.Prompter, cluster *inventory.Cluster, report *provision.CertificateReport,
) error {
	return streams.Print.Line(map[string]any{
		"time": time.Now(), "kind": "result", "changes": report.Changes, "seconds": report.Elapsed.Seconds(),
		"phase": report.Phase, "status": report.Status,
	}, func(w io.Writer) {
		state := "is verified"
		if !report.Status.Healthy {
			state = streams.Advice.Complete("has a problem that muster status shows")
		}
		fmt.Fprintf(w, "cluster %s %s: %s in %v\n", cluster.Name, state, textfmt.Count(report.Changes, "change"), prompter.Worked(report.Elapsed))
		if report.Changes > 0 || !streams.Brief(streams.Out) {
			fmt.Fprintln(w)
			view.PrintMemberTable(w, report.Status, false)
		}
		fmt.Fprint(w, view.RemainingText(report.Remaining))
	})
}
