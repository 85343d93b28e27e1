package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/fleet"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/maintenance/verify"
)

// verifyOptions has the flags of muster backup verify, and what it works with.
type verifyOptions struct {
	fleet *fleet.Runner

	source backups.Source
	flags  operation.Flags
}

func newVerifyCommand(factory *cli.Factory) *cobra.Command {
	o := &verifyOptions{fleet: factory.Fleet, source: backups.Source{TryAll: true}}
	cmd := &cobra.Command{
		Use:     "verify [FILE|LOCATION]",
		Short:   "restore a backup on this machine, and compare it with the cluster",
		Example: "  muster backup verify\n  muster backup verify prod.db",
		Long: `verify restores a backup on this machine and compares the hash of its keys with
the cluster at the same revision. It only reads the cluster.

The default is the newest state in the backup location, or else the newest
snapshot of the current timeline. verify warns of snapshots that --identity
cannot decrypt, and of missing encryption keys and KMS providers of Kubernetes.

The exit code is 1 if the keys differ, or if the continuous backup is late, has
a gap or cannot be compared. A file is verified without the comparison if no
member is reachable. On macOS, etcd's storage library loads the backup.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd.Context(), args) },
	}
	cmd.Flags().StringVar(&o.flags.BinaryDir, "binary-dir", "", "restore with musterd-linux-ARCH from this directory")
	cmd.Flags().StringVar(&o.source.History, "history", "", cli.HistoryUsage)
	cmd.Flags().StringVar(&o.source.Identity, "identity", "", cli.IdentityUsage)
	return cmd
}

func (o *verifyOptions) run(ctx context.Context, args []string) error {
	if len(args) > 0 {
		o.source.File = args[0]
	}
	r := fleet.Routine{Flags: o.flags, Options: []inventory.Option{inventory.WithoutSSH()}, ForOne: o.source.File}
	if o.source.History != "" {
		r.ForOne = "--history"
	}
	r.Flags.Concurrency = 1 // each cluster needs memory and disk space of this machine
	r.Run = o.runOne
	return o.fleet.Run(ctx, r)
}

func (o *verifyOptions) runOne(ctx context.Context, worker *fleet.Worker, cluster *inventory.Cluster) error {
	opts := worker.Runner.Options(ctx, o.flags, nil)
	choice, err := o.source.OrNewest(ctx, cluster, opts)
	for _, note := range choice.Notes {
		fmt.Fprintln(worker.IO.Err, note)
	}
	if err != nil {
		return err
	}
	err = o.verifyChosen(ctx, worker, cluster, opts, choice.Source)
	if choice.Failure != nil {
		return errors.Join(err, fmt.Errorf("the backup location was not verified: %w", choice.Failure))
	}
	return err
}

func (o *verifyOptions) verifyChosen(
	ctx context.Context, worker *fleet.Worker, cluster *inventory.Cluster, opts provision.Options, source backups.Source,
) error {
	backup, err := source.OpenReplacing(ctx, cluster, opts)
	view.PrintLastWrite(worker.IO.Err, source, backup.State)
	if err != nil {
		return err
	}
	defer backup.Close()
	request := verify.Request{Name: backup.Name, File: backup.File, State: backup.State, Newest: source.IsNewest(cluster)}
	result, err := verify.Backup(ctx, cluster, opts, request)
	if err != nil {
		return err
	}
	if !result.Compared {
		worker.Reservation = "the keys were not compared"
	}
	view.CompleteFindings(worker.IO.Advice, result.Findings)
	var warning, lack string
	switch result.MissingKeys, lack, err = provision.UnsavedKeys(ctx, cluster, worker.Runner.Certificates(ctx, cluster), backup.File); {
	case err != nil:
		result.KeysUnchecked = err.Error()
		warning = "warning: it is not known whether the encryption keys of the backup are saved: " + err.Error() + "\n"
		if fix := hint.Of(err); fix != "" {
			warning += "hint: " + fix + "\n"
		}
	case slices.ContainsFunc(result.MissingKeys, func(k provision.MissingKey) bool { return k.Shadowed == 0 }):
		warning = worker.IO.Advice.Complete("warning: " + lack +
			"\nhint: keep the EncryptionConfiguration of that time; muster apply saves the present one\n")
	case len(result.MissingKeys) > 0:
		warning = worker.IO.Advice.Complete("warning: " + lack + "\n")
	}
	err = worker.IO.Print.Line(result, func(w io.Writer) {
		printVerification(w, result)
		fmt.Fprint(w, warning)
	})
	if late := result.Err(cluster); err == nil && late != nil {
		return worker.Errors.WithFirstFix(late, result.Findings)
	}
	return err
}

func printVerification(w io.Writer, v *verify.Result) {
	state := "the cluster no longer has this revision, so the keys were not compared"
	switch {
	case v.Late:
		state = "it is late, and does not keep up with the cluster"
	case v.Compared:
		state = "its keys are equal to those of the cluster"
	case v.Unreached != "":
		state = "no member answers, so the keys were not compared"
	}
	fmt.Fprintf(w, "%s can be restored: revision %d, %s; %s\n", v.File, v.Revision, textfmt.Count(v.Keys, "key"), state)
	if !v.Time.IsZero() {
		age := strings.TrimSpace(humanize.RelTime(time.Now().Add(-max(time.Second, time.Since(v.Time))), time.Now(), "", ""))
		fmt.Fprintf(w, "that state is %s old, and has no write after %s\n", age, v.Time.Local().Format(backups.TimeFormat))
	}
	if v.LateUnknown != "" {
		fmt.Fprintf(w, "warning: it is not known whether the backup is late: %s\n", v.LateUnknown)
	}
	if d := v.Decryption; d.Locked > 0 {
		fmt.Fprintf(w, "warning: this identity cannot decrypt %d of the %s in the location, nor the changes that follow them; "+
			"the last one is from %s\nhint: keep the key of a recipient of that time until they have expired\n",
			d.Locked, textfmt.Count(d.Snapshots, "snapshot"), d.NewestLocked.Local().Format(backups.TimeFormat))
	}
	if v.Decryption.Unknown != "" {
		fmt.Fprintf(w, "warning: it is not known whether this identity decrypts the earlier backups: %s\n", v.Decryption.Unknown)
	}
	view.PrintFindings(w, "%s\n  fix: %s\n", v.Findings)
}
