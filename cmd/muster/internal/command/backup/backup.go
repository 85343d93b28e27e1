package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/fleet"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/snapshot"
	"muster/templates/shellword"
)

// backupOptions has the flags of muster backup, and what it works with.
type backupOptions struct {
	fleet *fleet.Runner

	keep        int
	unencrypted bool
}

// NewBackupCommand returns the command muster backup.
func NewBackupCommand(factory *cli.Factory) *cobra.Command {
	o := &backupOptions{fleet: factory.Fleet}
	cmd := &cobra.Command{
		Use:     "backup [DIR|FILE]",
		Short:   "save a verified snapshot of the cluster in a local file",
		Example: "  muster backup\n  muster backup /srv/snapshots --keep 14",
		Long: `backup saves a snapshot of the cluster in a local file and verifies it. The
snapshot contains every acknowledged write, in the format of "etcdctl snapshot
save".

The default DIR is CLUSTER-backups beside the inventory. Write a new DIR as a
path, such as ./snapshots. A FILE has an extension and must not exist; FILE.json
describes its content. --keep deletes only unchanged snapshots that backup has
saved for this cluster.

A snapshot contains all Secrets, and is encrypted only if backup.recipient is
set.`,
		Args: cobra.MatchAll(refuseUnknownWord, cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd.Context(), args) },
	}
	cmd.Flags().IntVar(&o.keep, "keep", 0, "number of snapshots to keep in the directory; 0 keeps all")
	cmd.Flags().BoolVar(&o.unencrypted, "unencrypted", false, "do not encrypt the snapshot for backup.recipient, so that etcdutl can read it")
	cmd.AddCommand(newListCommand(factory), newHistoryCommand(factory), newDiffCommand(factory), newVerifyCommand(factory))
	return cmd
}

// refuseUnknownWord keeps a guessed subcommand from becoming a new directory with all secrets of the cluster.
func refuseUnknownWord(_ *cobra.Command, args []string) error {
	if len(args) == 0 || strings.ContainsRune(args[0], filepath.Separator) || filepath.Ext(args[0]) != "" {
		return nil
	}
	word := args[0]
	if word == "" {
		return usage.Error(errors.New("the directory or file of the snapshot is empty"), "pass a path such as ./snapshots, or no argument")
	}
	if info, err := os.Stat(word); err == nil && info.IsDir() {
		return nil
	}
	return usage.Error(fmt.Errorf("%q is neither a subcommand of backup nor a directory", word),
		"to save a snapshot in a new directory, run muster backup "+shellword.Join("./"+word))
}

func (o *backupOptions) run(ctx context.Context, args []string) error {
	if o.keep < 0 {
		return usage.Error(fmt.Errorf("invalid --keep %d", o.keep), "use a number of snapshots, or 0 to keep all")
	}
	r := fleet.Routine{Run: func(ctx context.Context, worker *fleet.Worker, cluster *inventory.Cluster) error {
		return o.runOne(ctx, worker, cluster, args)
	}}
	if len(args) > 0 && snapshot.PlaceFor(args[0], o.keep).File != "" {
		r.ForOne = "the file " + args[0]
	}
	return o.fleet.Run(ctx, r)
}

func (o *backupOptions) runOne(ctx context.Context, worker *fleet.Worker, cluster *inventory.Cluster, args []string) error {
	place := snapshot.Place{Dir: provision.BackupDir(cluster), Keep: o.keep}
	if len(args) > 0 {
		place = snapshot.PlaceFor(args[0], o.keep)
	}
	if place.File != "" && o.keep > 0 {
		return usage.Error(errors.New("--keep needs a directory"), "pass a directory instead of a file, or omit --keep")
	}
	if place.Unencrypted = o.unencrypted; o.unencrypted && strings.HasSuffix(place.File, snapshot.EncryptedSuffix) {
		return usage.Error(errors.New("an unencrypted snapshot must not end in .age"), "name another file, or omit --unencrypted")
	}
	begun := time.Now()
	r := worker.Runner.Progress.Start(nil)
	saved, err := provision.Backup(ctx, cluster, worker.Runner.Options(ctx, operation.Flags{}, r), place)
	r.Stop(err == nil)
	if err != nil {
		if missing := worker.Runner.NotInstalled(ctx, cluster); missing != nil {
			return missing
		}
		return worker.Errors.Explain(err)
	}
	return worker.IO.Print.Line(backupResult{
		Time: time.Now(), Kind: "result", Seconds: time.Since(begun).Seconds(),
		Path: saved.Path, Snapshot: saved.Manifest, Removed: saved.Removed,
	}, func(w io.Writer) {
		fmt.Fprintf(w, "%s\n", saved.Path)
		fmt.Fprintf(w, "  cluster %s (%s), from member %s\n", saved.Cluster, saved.ClusterID, saved.Member)
		fmt.Fprintf(w, "  revision %d, %s, %s, hash %s\n", saved.Revision, textfmt.Count(saved.Keys, "key"), humanize.IBytes(uint64(saved.Size)),
			saved.Hash)
		fmt.Fprintf(w, "  sha256 %s, verified\n", saved.SHA256)
		if saved.EncryptedSize == 0 && cluster.Backup.EncryptTo() != "" {
			fmt.Fprintln(w, "  NOT ENCRYPTED")
		}
		if saved.EncryptedSize > 0 && !strings.HasSuffix(saved.Path, snapshot.EncryptedSuffix) {
			fmt.Fprintln(w, "  encrypted for backup.recipient; for etcdutl, pass --unencrypted")
		}
		if saved.EncryptedSize == 0 && len(args) > 0 && pki.InRepository(filepath.Dir(saved.Path)) {
			fmt.Fprintln(w, "  it has every secret of the cluster, and is in a git repository: do not commit it")
		}
		for _, path := range saved.Removed {
			fmt.Fprintf(w, "removed %s\n", path)
		}
	})
}

// backupResult is the last line of backup's JSON output.
type backupResult struct {
	Time     time.Time         `json:"time"`
	Kind     string            `json:"kind"`
	Seconds  float64           `json:"seconds"`
	Path     string            `json:"path"`
	Snapshot snapshot.Manifest `json:"snapshot"`
	Removed  []string          `json:"removed,omitempty"`
}
