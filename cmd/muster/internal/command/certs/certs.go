package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision"
	"muster/provision/inventory"
)

// certs has the subcommands of muster certs.
type certs struct{ *app }

func newCertsCommand(a *app) *cobra.Command {
	c := certs{a}
	cmd := &cobra.Command{
		Use:     "certs",
		Short:   "check, renew, replace and export certificates",
		Example: "  muster certs check",
		Long: `certs manages the certificates of a cluster. They are stored in the certificate
directory (pki.dir in the inventory) together with the CA key, which muster never
copies to a host.

If the CA key is encrypted, muster decrypts it only to sign certificates. It asks
for the passphrase on the terminal or reads it from MUSTER_CA_PASSPHRASE. It
reads an age identity from the file in --ca-identity or MUSTER_CA_IDENTITY.

With pki.recipients in the inventory all keys are encrypted. muster decrypts them
with that identity, which can also be a private SSH key, or else with your keys
in ~/.ssh.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(
		newCertsCheckCommand(c), newCertsRenewCommand(c), newCertsRotateCommand(c), newCertsExportCommand(c),
		newCertsCSRCommand(c), newCertsRecoverCommand(c), newCertsEncryptCommand(c), newCertsDecryptCommand(c),
	)
	return cmd
}

// These errors make certs check exit with 1, after the problems were printed.
var (
	errCertificates       = errors.New("some certificates have problems")
	errCertificatesUnread = errors.New("some certificates could not be checked")
)

func newCertsRecoverCommand(c certs) *cobra.Command {
	return &cobra.Command{
		Use:     "recover",
		Short:   "restore a lost or outdated certificate directory from the hosts",
		Example: "  muster certs recover",
		Long: `recover copies the certificates and keys that are missing in the certificate
directory from the hosts, and those that another checkout has renewed. If that
checkout has rotated the CA and is lost, the directory catches up with the hosts.
recover keeps the records of exports, and changes no host. It does not copy the
CA key: if that is lost, muster certs rotate-ca replaces the CA without downtime.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return c.recover(cmd.Context()) },
	}
}

func (c certs) recover(ctx context.Context) error {
	cluster, err := c.loadInventory()
	if err != nil {
		return err
	}
	r := c.lineReporter(c.err)
	recovery, err := provision.RecoverCertificates(ctx, cluster, c.options(ctx, operationFlags{}, r))
	if err != nil {
		return c.explain(err)
	}
	exports, err := c.certificates(ctx, cluster).Copies(time.Now())
	exportsUnknown := err != nil || len(exports) == 0
	return c.print.Line(map[string]any{"time": time.Now(), "kind": "result", "changes": len(recovery.Changes), "missing": recovery.Missing}, func(w io.Writer) {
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
			fmt.Fprintln(w, "next: restore ca.key from a copy; if there is none, replace the CA with muster certs rotate-ca, without downtime")
		case len(recovery.Missing) > 0:
			fmt.Fprintln(w, "next: run muster apply to create the missing files")
		}
	})
}

func newCertsCSRCommand(c certs) *cobra.Command {
	var within time.Duration
	var all bool
	cmd := &cobra.Command{
		Use:     "csr",
		Short:   "write certificate signing requests for your own CA",
		Example: "  muster certs csr --all",
		Long: `csr writes certificate requests for a cluster whose CA is not managed by muster
(external: true under pki: in the inventory). It writes a request (.csr) beside
every certificate that is missing or does not fit, and a private key if there is
none. Then:

  1. Have the requests signed.
  2. Put each certificate (.crt) beside its request, followed by its intermediate
     CAs, if any.
  3. Put the CA certificate into ca.crt.
  4. Run muster apply, which checks and installs the certificates.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return c.csr(cmd.Context(), all, within) },
	}
	cmd.Flags().BoolVar(&all, "all", false, "write a request for every certificate")
	lifetimeVar(cmd.Flags(), &within, "within", "also write requests for certificates that expire within this time, for example 60d")
	return cmd
}

func (c certs) csr(ctx context.Context, all bool, within time.Duration) error {
	cluster, err := c.loadInventory(inventory.WithoutSSH())
	if err != nil {
		return err
	}
	if !cluster.PKI.External {
		return usage.Error(errors.New("muster manages the CA of this cluster and needs no requests"), "run muster certs renew for new certificates; for your own CA, set external: true under pki: in the inventory")
	}
	paths, err := c.certificates(ctx, cluster).Requests(ctx, provision.CertificateSpec(cluster), func(_ string, expires time.Time) bool {
		return all || time.Until(expires) < within
	})
	if err != nil {
		return err
	}
	return c.print.Line(map[string]any{"requests": append([]string{}, paths...)}, func(w io.Writer) {
		if len(paths) == 0 {
			fmt.Fprintln(w, "all certificates are valid; no requests are needed")
		}
		for _, path := range paths {
			fmt.Fprintln(w, path)
		}
	})
}

func newCertsEncryptCommand(c certs) *cobra.Command {
	var recipients []string
	var passphrase bool
	cmd := &cobra.Command{
		Use:     "encrypt-key",
		Short:   "encrypt the CA key in the certificate directory",
		Example: "  muster certs encrypt-key --passphrase",
		Long: `encrypt-key encrypts the CA key in pki.dir with age: for recipients
("age1...", as printed by age-keygen), or with a passphrase. It asks for the
passphrase twice on the terminal, or reads it from MUSTER_CA_NEW_PASSPHRASE. If
the key is already encrypted, it is encrypted again. The key of a new CA that
rotate-ca creates is encrypted in the same way, and so are the keys of Kubernetes
that apply saves.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if passphrase == (len(recipients) > 0) {
				return usage.Error(errors.New("encrypt-key needs either a passphrase or recipients"), "pass either --passphrase or --recipient age1...")
			}
			return c.key(cmd.Context(), func(ctx context.Context, s *pki.Store) error {
				return s.EncryptKey(ctx, recipients, c.newPassphrase(ctx))
			}, "the CA key is encrypted")
		},
	}
	cmd.Flags().StringArrayVar(&recipients, "recipient", nil, "encrypt for this age recipient; can be repeated")
	cmd.Flags().BoolVar(&passphrase, "passphrase", false, "encrypt with a passphrase")
	return cmd
}

func newCertsDecryptCommand(c certs) *cobra.Command {
	return &cobra.Command{
		Use:     "decrypt-key",
		Short:   "remove the encryption of the CA key",
		Example: "  muster certs decrypt-key",
		Long: `decrypt-key removes the encryption of the CA key and of the saved keys of
Kubernetes. If the keys are encrypted for pki.recipients, remove that list from
the inventory first: all keys are then stored without encryption, and git
ignores them.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.key(cmd.Context(), func(ctx context.Context, s *pki.Store) error { return s.DecryptKey(ctx) }, "the CA key is not encrypted")
		},
	}
}

func (c certs) key(ctx context.Context, do func(context.Context, *pki.Store) error, done string) error {
	cluster, err := c.loadInventory(inventory.WithoutSSH())
	if err != nil {
		return err
	}
	if len(cluster.PKI.Recipients) > 0 {
		return usage.Error(errors.New("the inventory has pki.recipients, for which muster apply encrypts all keys"), "edit that list and run muster apply, or remove the list first")
	}
	if err := do(ctx, c.certificates(ctx, cluster)); err != nil {
		return err
	}
	return c.print.Line(map[string]any{"time": time.Now(), "kind": "result", "text": done}, output.Textf("%s\n", done))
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

func certsFlags(cmd *cobra.Command, flags *operationFlags) {
	f := cmd.Flags()
	f.IntVar(&flags.concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	flags.timeout.addTo(f)
}

// done prints the result of an operation on certificates.
func (c certs) done(cluster *inventory.Cluster, report *provision.CertificateReport) error {
	return c.print.Line(map[string]any{
		"time": time.Now(), "kind": "result", "changes": report.Changes, "seconds": report.Elapsed.Seconds(),
		"phase": report.Phase, "status": report.Status,
	}, func(w io.Writer) {
		state := "is verified"
		if !report.Status.Healthy {
			state = c.advice.Complete("has a problem that muster status shows")
		}
		fmt.Fprintf(w, "cluster %s %s: %s in %v\n", cluster.Name, state, count(report.Changes, "change"), c.worked(report.Elapsed))
		if report.Changes > 0 || !c.brief(c.out) {
			fmt.Fprintln(w)
			printMemberTable(w, report.Status, false)
		}
		fmt.Fprint(w, remainingText(report.Remaining))
	})
}
