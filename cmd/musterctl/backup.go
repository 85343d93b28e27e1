package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"muster/pki"
	"muster/provision/etcdclient"
	"muster/provision/onhost/diskroom"
	"muster/provision/snapshot"
)

// ownCommand returns the arguments for a command that etcd's tools do not have,
// and whether argv calls for it by name.
func ownCommand(argv []string, name string) ([]string, bool) {
	program := filepath.Base(argv[0])
	if program == "etcdctl" || program == "etcdutl" || len(argv) < 2 || argv[1] != name {
		return nil, false
	}
	return argv[2:], true
}

// newBackupCommand saves what "muster backup" saves, on a host itself. The unit
// musterd-backup.service runs it.
func newBackupCommand(out io.Writer) *cobra.Command {
	var endpoint, ca, cert, key, recipient, dataDir string
	var origin snapshot.Origin
	var keep, percent int
	var forMuster bool
	cmd := &cobra.Command{
		Use:           "musterctl backup DIR",
		Short:         "save and verify a snapshot of the cluster in a directory",
		Args:          cobra.ExactArgs(1),
		SilenceErrors: true,
		SilenceUsage:  true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if origin.Cluster == "" || endpoint == "" {
				return errors.New("--cluster and --endpoint are required")
			}
			place := snapshot.Place{Dir: args[0], Keep: keep, Recipient: recipient, OfMember: dataDir != "" && !forMuster}
			ctx, stop := context.WithCancelCause(cmd.Context())
			defer stop(nil)
			if dataDir != "" {
				limits, err := limitsFor(ctx, place.Dir, percent, forMuster, cmd.ErrOrStderr())
				if err != nil {
					return err
				}
				place.Progress = extendTimeout(room{place, origin.Cluster, sameDisk(dataDir, place.Dir), diskSpace, limits, out}.watch(stop))
			}
			save := pemFiles{ca, cert, key}.saveBackup
			if forMuster {
				save = saveForMuster
			}
			if err := save(ctx, out, endpoint, place, origin); err != nil {
				return cmp.Or(context.Cause(ctx), err)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&origin.Cluster, "cluster", "", "name of the cluster")
	f.StringVar(&origin.Member, "member", "", "name of the member that saves the snapshot")
	f.StringVar(&endpoint, "endpoint", "", "client URL of that member")
	f.StringVar(&ca, "cacert", "", "path to the CA certificate")
	f.StringVar(&cert, "cert", "", "path to the client certificate")
	f.StringVar(&key, "key", "", "path to the private key of the client certificate")
	f.StringVar(&recipient, "recipient", "", "comma-separated age public keys that encrypt the snapshot")
	f.StringVar(&dataDir, "data-dir", "", "data directory of the member; with it, old snapshots are deleted to keep space free")
	f.IntVar(&keep, "keep", 0, "number of snapshots to keep in the directory; 0 keeps all")
	f.IntVar(&percent, "min-free-percent", diskroom.DefaultPercent, "with --data-dir, delete old snapshots to keep this share free")
	f.BoolVar(&forMuster, "for-muster", false, "read the certificates from the input, log the progress, and print the manifest")
	f.Lookup("for-muster").Hidden = true
	return cmd
}

type pemFiles struct{ ca, cert, key string }

func (files pemFiles) saveBackup(ctx context.Context, out io.Writer, endpoint string, place snapshot.Place, origin snapshot.Origin) error {
	var texts [3][]byte
	for i, name := range []string{files.ca, files.cert, files.key} {
		text, err := os.ReadFile(name)
		if err != nil {
			return fmt.Errorf("read the certificates: %w", err)
		}
		texts[i] = text
	}
	saved, err := saveSnapshot(ctx, endpoint, etcdclient.Access{CA: texts[0], Cert: texts[1], Key: texts[2]}, place, origin)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "saved %s: revision %d, %d %s, %d bytes; deleted %d old snapshots\n",
		saved.Path, saved.Revision, saved.Keys, english.PluralWord(saved.Keys, "key", ""), saved.Size, len(saved.Removed))
	return err
}

func saveForMuster(ctx context.Context, out io.Writer, endpoint string, place snapshot.Place, origin snapshot.Origin) error {
	var access etcdclient.Access
	if err := json.NewDecoder(os.Stdin).Decode(&access); err != nil {
		return fmt.Errorf("read the certificates: %w", err)
	}
	log, logged, watch := slog.New(slog.NewTextHandler(os.Stderr, nil)), time.Now(), place.Progress
	place.Progress = func(done, total int64) {
		if watch != nil {
			watch(done, total)
		}
		if time.Since(logged) > time.Second {
			logged = time.Now()
			log.Info("saving the snapshot", "done-bytes", done, "total-bytes", total)
		}
	}
	saved, err := saveSnapshot(ctx, endpoint, access, place, origin)
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(saved.Manifest)
}

func saveSnapshot(
	ctx context.Context, endpoint string, access etcdclient.Access, place snapshot.Place, origin snapshot.Origin,
) (*snapshot.Saved, error) {
	config, err := etcdclient.TLS(access.CA, pki.Pair{Cert: access.Cert, Key: access.Key})
	if err != nil {
		return nil, err
	}
	client, err := etcdclient.Connect(access.RootPassword, endpoint, config, new(net.Dialer).DialContext)
	if err != nil {
		return nil, err
	}
	defer client.Close() //nolint:errcheck // what it has sent is checked
	return place.Save(ctx, client, origin)
}
