package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/certificates"
	"muster/cmd/muster/internal/hostname"
	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/pki/userkey"
	"muster/provision"
	"muster/provision/inventory"
)

// The environment variables for encrypted keys.
const (
	passphraseVariable    = "MUSTER_CA_PASSPHRASE"
	newPassphraseVariable = "MUSTER_CA_NEW_PASSPHRASE"
	identityVariable      = "MUSTER_CA_IDENTITY"
)

// caKeys returns how to decrypt the keys in the certificate directory. It asks for a passphrase only once.
func (a *app) caKeys(ctx context.Context) pki.Keys {
	keys := pki.Keys{IdentityFile: a.caIdentity, IdentityPassphrase: a.identityPassphrase(ctx)}
	if keys.IdentityFile == "" {
		keys.IdentityFile = os.Getenv(identityVariable)
	}
	keys.IdentityFile = a.pipes.path(keys.IdentityFile)
	if given := os.Getenv(passphraseVariable); given != "" {
		keys.Passphrase = func(string) ([]byte, error) { return []byte(given), nil }
	} else if a.canAskSecret() {
		var typed []byte
		keys.Passphrase = func(question string) (_ []byte, err error) {
			if typed == nil {
				typed, err = a.askSecret(ctx, question)
			}
			return typed, err
		}
	}
	return keys
}

// identityPassphrase returns the source of the passphrases of identity files; nil if there is none.
func (a *app) identityPassphrase(ctx context.Context) func(string) ([]byte, error) {
	if given := os.Getenv(userkey.PassphraseVariable); given != "" {
		return func(string) ([]byte, error) { return []byte(given), nil }
	}
	if !a.canAskSecret() {
		return nil
	}
	return func(file string) ([]byte, error) {
		ask, _ := a.identityPassphrases.LoadOrStore(file, sync.OnceValues(func() ([]byte, error) {
			return a.askSecret(ctx, "passphrase of "+file+", to decrypt the certificate directory")
		}))
		return ask.(func() ([]byte, error))()
	}
}

// certificates opens the certificate directory of a cluster.
func (a *app) certificates(ctx context.Context, cluster *inventory.Cluster) *pki.Store {
	return provision.Certificates(cluster, provision.Options{CAKeys: a.caKeys(ctx)})
}

// newPassphrase asks for a new passphrase, twice.
func (c certs) newPassphrase(ctx context.Context) func(string) ([]byte, error) {
	if given := os.Getenv(newPassphraseVariable); given != "" {
		return func(string) ([]byte, error) { return []byte(given), nil }
	}
	if !c.canPrompt() {
		return func(string) ([]byte, error) {
			return nil, usage.Error(errors.New("muster asks for the new passphrase, but standard input is not a terminal"), "run it on a terminal, or set "+newPassphraseVariable)
		}
	}
	return func(question string) ([]byte, error) {
		first, err := c.askSecret(ctx, question)
		if err != nil {
			return nil, err
		}
		second, err := c.askSecret(ctx, "repeat the passphrase")
		if err == nil && !bytes.Equal(first, second) {
			err = usage.Error(errors.New("the two passphrases differ"), "run the command again; nothing was changed")
		}
		return first, err
	}
}

func certsFlags(cmd *cobra.Command, flags *operationFlags) {
	f := cmd.Flags()
	f.IntVar(&flags.concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	flags.timeout.addTo(f)
}

func newCertsRenewCommand(c certs) *cobra.Command {
	var flags operationFlags
	var which provision.Renewal
	cmd := &cobra.Command{
		Use:     "renew",
		Short:   "renew certificates without downtime",
		Example: "  muster certs renew\n  muster certs renew --all",
		Long: `renew replaces certificates that have less than a third of their lifetime left,
or those selected with --all or --within. It works host by host: it installs the
new certificates and verifies with a TLS handshake on every port that the member
serves them before it continues with the next host.

musterd reloads certificates without a restart. A server that does not is
restarted while the others keep the quorum.

With nothing due, renew only looks. The certificates keep their names until muster
apply, or --all, gives them those of the inventory.

renew then prints each problem and warning of muster status, with its fix. With
--quiet it prints only those that are still there after --timeout. The exit code is 1
if the renewal fails, or if there is a problem. With --quiet it is also 1 if the CA or
the certificate of a client needs a person, or a hook fails.

renew does not reach the files that certs export and monitoring have written. It
warns when one is due, with the command that writes it again.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return c.renew(cmd.Context(), flags, which) },
	}
	certsFlags(cmd, &flags)
	quietFlag(cmd, &flags)
	flags.addAllowProblems(cmd)
	cmd.Flags().BoolVar(&which.All, "all", false, "renew every certificate")
	cmd.Flags().StringVar(&which.Host, "host", "", "renew only the certificates of this host")
	lifetimeVar(cmd.Flags(), &which.Within, "within", "renew certificates that expire within this time, for example 60d")
	cmd.MarkFlagsMutuallyExclusive("all", "within")
	return cmd
}

func (c certs) renew(ctx context.Context, flags operationFlags, which provision.Renewal) error {
	if err := flags.check(); err != nil {
		return err
	}
	cluster, err := c.loadInventory()
	if err != nil {
		return err
	}
	names := hostNames(cluster)
	which.Host = hostname.Of(which.Host, cluster)
	if which.Host != "" && !slices.Contains(names, which.Host) {
		return usage.Error(fmt.Errorf("the inventory has no host %q", which.Host), "choose one of: "+strings.Join(names, ", "))
	}
	if which.Host != "" && which.Within == 0 {
		which.All = true
	}
	r := c.newJobReporter(flags, names)
	shown := reporterFunc(func(e provision.Event) {
		if !e.Detail || !c.brief(c.err) {
			r.Report(e)
		}
	})
	report, err := provision.RenewCertificates(ctx, cluster, c.options(ctx, flags, shown), which)
	r.stop(err == nil)
	if err != nil {
		return c.explain(err)
	}
	var remaining error
	if !flags.problemsOK {
		remaining = remainingError(len(report.Remaining))
	}
	if job, quiet := r.(*jobReporter); quiet {
		return cmp.Or(remaining, job.result())
	}
	report.Remaining = nil // the renewal has reported them
	if report.Changes == 0 && c.brief(c.out) {
		fmt.Fprintln(c.out, c.advice.Complete("no certificate was renewed; muster certs check shows when they end"))
	}
	return cmp.Or(c.done(cluster, report), remaining)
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

// kubeAPIServer is the only value of --for.
const kubeAPIServer = "kube-apiserver"

// controlPlane is the value of --for that exports the saved keys of Kubernetes.
const controlPlane = "control-plane"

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
It is kept on this workstation in clients/, and renewed and replaced with all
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
	cmd.Flags().BoolVar(&nameless, "no-common-name", false, "with --client, omit the common name, for a client of the JSON API that logs in with a password")
	return cmd
}

func (c certs) export(ctx context.Context, purpose, client, to string, nameless bool) error {
	switch {
	case nameless && client == "":
		return usage.Error(errors.New("--no-common-name needs --client"), "add --client NAME, which names the files")
	case (purpose == "") == (client == ""):
		return usage.Error(errors.New("export needs either --for or --client"), "pass either --for "+kubeAPIServer+" or --client NAME")
	case purpose != "" && purpose != kubeAPIServer && purpose != controlPlane:
		return usage.Error(fmt.Errorf("invalid --for %q", purpose), "use --for "+kubeAPIServer+" or "+controlPlane+", or --client NAME for another client")
	}
	if to == standardInput && isTerminal(c.out) {
		return usage.Error(errors.New("refusing to write a tar archive with a private key to a terminal"), "pass a directory, or redirect the output")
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
