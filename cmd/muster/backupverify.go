package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/restore"
	"muster/provision/simulated"
	"muster/provision/snapshot"
)

func newBackupVerifyCommand(a *app) *cobra.Command {
	var source restoreSource
	var flags operationFlags
	cmd := &cobra.Command{
		Use:   "verify [FILE|PLACE]",
		Short: "restore a backup on this machine, and compare it with the cluster",
		Long: `verify restores a backup to a practice host on this machine, and compares the hash of
all keys with that of the cluster at the same revision. Without an argument it takes the
newest state of the continuous backup, or the newest snapshot beside the inventory. The
cluster is only read.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				source.file = args[0]
			}
			return a.verifyBackup(cmd.Context(), flags, source)
		},
	}
	cmd.Flags().StringVar(&flags.binaryDir, "binary-dir", "", "restore with musterd-linux-ARCH from this directory")
	cmd.Flags().StringVar(&source.history, "history", "", historyUsage)
	cmd.Flags().StringVar(&source.identity, "identity", "", "age identity file that decrypts the continuous backup")
	return cmd
}

// verification is the JSON output of backup verify.
type verification struct {
	File     string  `json:"file"`
	Revision int64   `json:"revision"`
	Keys     int     `json:"keys"`
	Seconds  float64 `json:"seconds"`
	// Compared reports whether the cluster still has the history up to the revision. If it
	// has, its keys are equal.
	Compared bool `json:"compared"`
}

func (a *app) verifyBackup(ctx context.Context, flags operationFlags, source restoreSource) error {
	if runtime.GOOS != "linux" {
		return &usageError{fmt.Errorf("a backup can be restored only on Linux, but this machine runs %s", runtime.GOOS), "run muster on a Linux machine"}
	}
	cluster, err := a.loadInventory()
	if err != nil {
		return err
	}
	if source.file == "" && provision.ArchivePlace(cluster).URL == "" {
		if source.file, err = newestSnapshot(cluster); err != nil {
			return err
		}
	}
	file, err := a.snapshotFrom(ctx, cluster, flags, source)
	if err != nil {
		return err
	}
	begun := time.Now()
	contents, restored, err := a.restoreHere(ctx, flags, file)
	if err != nil {
		return err
	}
	result := verification{File: file, Revision: contents.Revision, Keys: contents.Keys, Seconds: time.Since(begun).Seconds()}
	current, err := provision.KeyHash(ctx, cluster, a.options(ctx, operationFlags{}, nil), contents.Revision)
	if err != nil {
		a.log.Info("the cluster cannot be asked for the hash of its keys", "error", err)
	}
	if err == nil && current.CompactRevision == restored.CompactRevision {
		if current.Hash != restored.Hash {
			return fmt.Errorf("%s differs from cluster %s at revision %d: the hash of its keys is %x, that of the cluster is %x", file, cluster.Name, contents.Revision, restored.Hash, current.Hash)
		}
		result.Compared = true
	}
	if a.wantsJSON() {
		return json.NewEncoder(a.out).Encode(result)
	}
	equal := "the cluster no longer has this revision, so the keys were not compared"
	if result.Compared {
		equal = "its keys are equal to those of the cluster"
	}
	fmt.Fprintf(a.out, "%s can be restored: revision %d, %s; %s\n", file, result.Revision, count(result.Keys, "key"), equal)
	return nil
}

func newestSnapshot(cluster *inventory.Cluster) (string, error) {
	saved, err := snapshot.List(backupDir(cluster), cluster.Name)
	if err != nil || len(saved) == 0 {
		return "", &usageError{errors.New("there is no backup to verify"), "save one with muster backup, or pass a file"}
	}
	return saved[0].Path, nil
}

// restoreHere restores a snapshot to a practice host, and returns the hash of its keys.
func (a *app) restoreHere(ctx context.Context, flags operationFlags, file string) (contents snapshot.Contents, hash *clientv3.HashKVResponse, err error) {
	dir, err := os.MkdirTemp("", "muster-verify-")
	if err != nil {
		return contents, nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	hosts, err := simulated.StartCluster(simulated.ClusterOptions{Dir: dir, Hosts: 1, Name: "verify", Log: a.log})
	if err != nil {
		return contents, nil, fmt.Errorf("start a practice host: %w", err)
	}
	defer func() { err = errors.Join(err, hosts.Close()) }()
	text, err := os.Open(hosts.Inventory)
	if err != nil {
		return contents, nil, err
	}
	defer text.Close()
	cluster, _, err := inventory.Load(hosts.Inventory, text)
	if err != nil {
		return contents, nil, err
	}
	o := a.options(ctx, flags, nil)
	o.SSH.SSHDir, o.SSH.ConfigFiles, o.SSH.AgentSocket = filepath.Dir(hosts.Inventory), []string{}, "none"
	report, err := provision.Restore(ctx, cluster, o, provision.RestoreOptions{File: file, Confirm: func(restore.Loss) (bool, error) { return true, nil }})
	if err != nil {
		return contents, nil, fmt.Errorf("restore %s to a practice host: %w", file, err)
	}
	hash, err = provision.KeyHash(ctx, cluster, o, report.Snapshot.Revision)
	return report.Snapshot, hash, err
}
