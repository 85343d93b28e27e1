package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/backups"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
)

func newBackupVerifyCommand(a *app) *cobra.Command {
	var source backups.Source
	var flags operationFlags
	cmd := &cobra.Command{
		Use:     "verify [FILE|LOCATION]",
		Short:   "restore a backup on this machine, and compare it with the cluster",
		Example: "  muster backup verify\n  muster backup verify prod.db",
		Long: `verify restores a backup to a simulated host on this machine, and compares the hash of
all keys with that of the cluster at the same revision. Without an argument it takes the
newest state in the backup location, or else the newest snapshot of the present history,
beside the inventory or on a host. The cluster is only read.
The exit code is 1 if the keys differ, or if the continuous backup is
late, has a gap or cannot be compared. A file is also verified when no member answers; the
output then says that the keys were not compared. verify says how old the backup is, and
keeps only its newest copy of the data beside the inventory.

If Kubernetes has encrypted values, verify decrypts them with the keys that apply has saved
(kubernetes.saveKeys). It warns of each key or KMS provider that is missing.

macOS has no simulated hosts. There verify loads the backup with the storage library of
etcd instead, and compares the hash in the same way.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				source.File = args[0]
			}
			r := routine{flags: flags, options: []inventory.Option{inventory.WithoutSSH()}, forOne: source.File}
			if source.History != "" {
				r.forOne = "--history"
			}
			r.flags.concurrency = 1 // each cluster needs memory and disk space of this machine
			r.run = func(ctx context.Context, a *app, c *inventory.Cluster) error {
				return a.verifyBackup(ctx, c, flags, source)
			}
			return a.runRoutine(cmd.Context(), r)
		},
	}
	cmd.Flags().StringVar(&flags.binaryDir, "binary-dir", "", "restore with musterd-linux-ARCH from this directory")
	cmd.Flags().StringVar(&source.History, "history", "", historyUsage)
	cmd.Flags().StringVar(&source.Identity, "identity", "", identityUsage)
	return cmd
}

func (a *app) verifyBackup(ctx context.Context, cluster *inventory.Cluster, flags operationFlags, source backups.Source) error {
	o := a.options(ctx, flags, nil)
	choice, err := source.OrNewest(ctx, cluster, o)
	for _, note := range choice.Notes {
		fmt.Fprintln(a.err, note)
	}
	if err != nil {
		return err
	}
	err = a.verifyChosen(ctx, cluster, o, choice.Source)
	if choice.Failure != nil {
		return errors.Join(err, fmt.Errorf("the backup location was not verified: %w", choice.Failure))
	}
	return err
}

func (a *app) verifyChosen(ctx context.Context, cluster *inventory.Cluster, o provision.Options, source backups.Source) error {
	backup, err := source.OpenReplacing(ctx, cluster, o)
	printLastWrite(a.err, source, backup.State)
	if err != nil {
		return err
	}
	defer backup.Close()
	result, err := backups.Verify(ctx, cluster, o, backup, runtime.GOOS)
	if err != nil {
		return err
	}
	if result.Judge(ctx, cluster, o, source, backup); ctx.Err() != nil {
		return ctx.Err()
	}
	if !result.Compared {
		a.reservation = "the keys were not compared"
	}
	completeFindings(a.advice, result.Findings)
	var warning, lack string
	switch result.MissingKeys, lack, err = provision.UnsavedKeys(ctx, cluster, a.certificates(ctx, cluster), backup.File); {
	case err != nil:
		result.KeysUnchecked = err.Error()
		warning = "warning: it is not known whether the encryption keys of the backup are saved: " + err.Error() + "\n"
		if fix := hint.Of(err); fix != "" {
			warning += "hint: " + fix + "\n"
		}
	case slices.ContainsFunc(result.MissingKeys, func(k provision.MissingKey) bool { return k.Shadowed == 0 }):
		warning = a.advice.Complete("warning: " + lack +
			"\nhint: keep the EncryptionConfiguration of that time; muster apply saves the present one\n")
	case len(result.MissingKeys) > 0:
		warning = a.advice.Complete("warning: " + lack + "\n")
	}
	err = a.print.Line(result, func(w io.Writer) {
		printVerification(w, result)
		fmt.Fprint(w, warning)
	})
	if err == nil && result.Late && cluster.SendsSnapshots() {
		return a.withFirstFix(errors.New("the backup location has no recent snapshot"), result.Findings)
	}
	if err == nil && result.Late {
		return a.withFirstFix(errors.New("the continuous backup has stopped"), result.Findings)
	}
	return err
}

func printVerification(w io.Writer, v *backups.Verification) {
	state := "the cluster no longer has this revision, so the keys were not compared"
	switch {
	case v.Late:
		state = "it is late, and does not keep up with the cluster"
	case v.Compared:
		state = "its keys are equal to those of the cluster"
	case v.Unreached != "":
		state = "no member answers, so the keys were not compared"
	}
	fmt.Fprintf(w, "%s can be restored: revision %d, %s; %s\n", v.File, v.Revision, count(v.Keys, "key"), state)
	if !v.Time.IsZero() {
		age := strings.TrimSpace(humanize.RelTime(time.Now().Add(-max(time.Second, time.Since(v.Time))), time.Now(), "", ""))
		fmt.Fprintf(w, "that state is %s old, and has no write after %s\n", age, v.Time.Local().Format(timeFormat))
	}
	if v.LateUnknown != "" {
		fmt.Fprintf(w, "warning: it is not known whether the backup is late: %s\n", v.LateUnknown)
	}
	printFindings(w, "%s\n  fix: %s\n", v.Findings)
}
