package main

import (
	"context"
	"runtime"
	"slices"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/output"
	"muster/provision"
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
newest state of the continuous backup, or the newest snapshot beside the inventory. The
cluster is only read. The exit code is 1 if the keys differ, or if the continuous backup has
a gap or cannot be compared. A file is also verified when no member answers; the output then
says that the keys were not compared.

If Kubernetes has encrypted values, verify decrypts them with the keys that apply has saved
(kubernetes.saveKeys). It warns of each key or KMS provider that is missing.

macOS has no simulated hosts. There verify loads the backup with the storage library of
etcd instead, and compares the hash in the same way.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				source.File = args[0]
			}
			return a.verifyBackup(cmd.Context(), flags, source)
		},
	}
	cmd.Flags().StringVar(&flags.binaryDir, "binary-dir", "", "restore with musterd-linux-ARCH from this directory")
	cmd.Flags().StringVar(&source.History, "history", "", historyUsage)
	cmd.Flags().StringVar(&source.Identity, "identity", "", identityUsage)
	return cmd
}

func (a *app) verifyBackup(ctx context.Context, flags operationFlags, source backups.Source) error {
	cluster, err := a.loadInventory(inventory.WithoutSSH())
	if err != nil {
		return err
	}
	if source, err = source.OrNewest(cluster); err != nil {
		return err
	}
	backup, err := a.openBackup(ctx, cluster, flags, source)
	if err != nil {
		return err
	}
	defer backup.Close()
	result, err := backups.Verify(ctx, cluster, a.options(ctx, flags, nil), backup, runtime.GOOS)
	if err != nil {
		return err
	}
	var warning, lack string
	switch result.MissingKeys, lack, err = provision.UnsavedKeys(ctx, cluster, a.certificates(ctx, cluster), backup.File); {
	case err != nil:
		result.KeysUnchecked = err.Error()
		warning = "warning: it is not known whether the encryption keys of the backup are saved: " + err.Error() + "\n"
	case slices.ContainsFunc(result.MissingKeys, func(k provision.MissingKey) bool { return k.Shadowed == 0 }):
		warning = a.advice.Complete("warning: " + lack +
			"\nhint: keep the EncryptionConfiguration of that time; muster apply saves the present one if the inventory has kubernetes.saveKeys\n")
	case len(result.MissingKeys) > 0:
		warning = a.advice.Complete("warning: " + lack + "\n")
	}
	equal := "the cluster no longer has this revision, so the keys were not compared"
	if result.Compared {
		equal = "its keys are equal to those of the cluster"
	} else if result.Unreached != "" {
		equal = "no member answers, so the keys were not compared"
	}
	return a.print.Line(result, output.Textf("%s can be restored: revision %d, %s; %s\n%s", backup.Name, result.Revision, count(result.Keys, "key"), equal, warning))
}
